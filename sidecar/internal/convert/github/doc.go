// Package github reads `concurrency` from workflows of GitHub Actions.
//
// A group belongs to a repository, and its name ignores case. One run holds it and one waits: a newer
// run replaces the waiting one. `cancel-in-progress` also stops the running one. `queue: max` lets 100
// wait. Source:
// https://docs.github.com/en/actions/how-tos/write-workflows/choose-when-workflows-run/control-workflow-concurrency
//
// Not guaranteed: expressions are not evaluated or checked. GitHub evaluates them in the printed step.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package github
