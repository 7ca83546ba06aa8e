//go:build !linux

package sshmux

// keepTerminationIgnored does nothing, because only Linux has confined runs.
func keepTerminationIgnored() {}
