// Package gitlab reads `resource_group` and `interruptible` from the configuration of GitLab CI.
//
// A resource group belongs to a project and has one holder. Its process mode is set through the API,
// and is not in the file. Sources: https://docs.gitlab.com/ci/resource_groups/, and
// app/models/ci/resource_group.rb of GitLab. For `interruptible` and `workflow:auto_cancel`:
// https://docs.gitlab.com/ci/yaml/
//
// Guarantees: keys are found through anchors, `extends`, `!reference`, `default` and the included
// files that were given. Each include, template or reference that is missing gives a note.
//
// Not guaranteed: `rules` are not evaluated, and no file is fetched. A file counts as a child pipeline
// only if a given file triggers it.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package gitlab
