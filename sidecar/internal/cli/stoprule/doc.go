// Package stoprule has the rules by which a wrapped command is ended. Package wrap follows them for a local run, and
// package via on the machine of a job with --via. It reads no clock and sends no signal, so it builds on every system.
//
// Guarantees: Progress admits one TERM, whatever its causes are (TestProgress_AdmitsOneTerm).
//
// Not guaranteed: that nobody else signals the command, as a CI system that signals every process does.
//
// To test it:
//
//	go test ./sidecar/internal/cli/stoprule
package stoprule
