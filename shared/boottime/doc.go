// Package boottime represents readings of CLOCK_BOOTTIME as values.
//
// Boottime continues while the machine sleeps, and Go's monotonic clock does not. Every
// deadline that the sidecar relies on is therefore an Instant (DESIGN 4.4). This package reads
// no clock; package clock does.
//
// To test it:
//
//	go test ./shared/clock/...
package boottime
