// Package buildkite reads `concurrency`, `concurrency_group` and `concurrency_method` from pipelines
// of Buildkite.
//
// A group belongs to the whole organization. With the method `ordered`, jobs enter its queue when
// their build is created. So two steps of one build are a gate that no other build passes between
// them. Sources: https://buildkite.com/docs/pipelines/configure/workflows/controlling-concurrency,
// https://buildkite.com/resources/changelog/439-cancel-in-progress-jobs-with-concurrency-groups/
// for the map, and https://github.com/buildkite/interpolate for variables.
//
// Not guaranteed: steps that a script uploads are not seen.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package buildkite
