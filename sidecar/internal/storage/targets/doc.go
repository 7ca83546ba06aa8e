// Package targets keeps a restart with another configuration from changing what a live lease stands for. The
// lease keeps its reset hook, and cannot use a provider whose URL has changed.
//
// It also finds the servers to which a reload would give a second owner (Change).
//
// Only a start and a reload write the file, so a grant costs nothing more. The tests "TestRestart_*" of package sidecar
// show the guarantee.
//
// Not guaranteed: that a change is noticed after a start that could not write the file.
//
// To test it:
//
//	go test ./sidecar/internal/storage/targets ./sidecar
package targets
