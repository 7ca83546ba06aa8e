package client

import "strings"

// detailNamesReason reports whether the detail begins with the reason.
//
// Caller 0.3: its clients read the cause from the detail, so every sidecar still writes it there.
func (e *RefusedError) detailNamesReason() bool {
	return strings.HasPrefix(e.Detail, e.Reason+": ")
}
