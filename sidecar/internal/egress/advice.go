package egress

import "strings"

// unresolved is the Cause of a host that has no address.
const unresolved = "name not resolved"

// Advice follows the Cause for which a provider was not reached, and says what the caller can do.
// It is empty for every other cause.
func Advice(cause string) string {
	if cause != unresolved && !strings.HasPrefix(cause, "dial: ") {
		return ""
	}
	return ". Check that it runs there, or restart the sidecar with the right URL"
}
