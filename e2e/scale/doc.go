// Package scale measures what a sidecar weighs: its memory, the file of its journal
// and the time of a restart, after a million effects and with a thousand open ones.
// It also measures what one lease costs beside ten thousand others.
//
// It has benchmarks only, which `make bench` runs, because figures depend on the machine.
// e2e/README.md has a run. What bounds the growth is
// tested in sidecar/journal.
package scale
