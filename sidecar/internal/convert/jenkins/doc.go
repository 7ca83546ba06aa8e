// Package jenkins reads `lock` and `disableConcurrentBuilds` from declarative and scripted
// Jenkinsfiles, and lockable resources from configuration as code.
//
// A resource has one holder and belongs to the whole controller. A label is a pool of resources, of
// which `quantity` takes some, or all if it is missing. Sources:
// https://www.jenkins.io/doc/pipeline/steps/lockable-resources/, the README and LockStep of
// https://github.com/jenkinsci/lockable-resources-plugin, and
// https://plugins.jenkins.io/pipeline-milestone-step/ for milestones.
//
// Guarantees: nothing in a comment or a string is taken for a step (TestOnlyCodeIsRead). A call
// that cannot be read gives a note.
//
// Not guaranteed: Groovy is not run. Locks in shared libraries that were not given are not seen.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package jenkins
