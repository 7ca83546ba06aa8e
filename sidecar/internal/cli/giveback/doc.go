// Package giveback is `forgeyard give-back`, which ends the keeps of a pipeline that will not go on.
//
// Guarantees: it succeeds when nothing is kept, so a job can run it after every pipeline. It touches
// no lease of a running job and no keep of another pipeline (TestAPipelineGivesItsKeepBack, in
// package scenario).
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard
package giveback
