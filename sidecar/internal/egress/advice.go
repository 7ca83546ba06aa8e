package egress

import "strings"

// causeUnresolved is the Cause of a host that has no address.
const causeUnresolved = "name not resolved"

// Advice returns a sentence to append to the Cause of an unreachable provider, which says what the
// caller can do. It is empty for every other cause.
func Advice(cause string) string {
	if cause != causeUnresolved && !strings.HasPrefix(cause, "dial: ") {
		return ""
	}
	return ". Check that it runs there, or restart the sidecar with the right URL"
}
