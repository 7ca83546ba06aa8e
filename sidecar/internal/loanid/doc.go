// Package loanid makes and recognises the job id of a loan of devices. `forgeyard acquire` finds the loan that it
// extends by that id, and a sidecar that stops tells a borrower from a job.
//
// To test it:
//
//	go test ./sidecar/internal/drain
package loanid
