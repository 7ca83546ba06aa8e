//go:build linux

package run

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// reasonToPhrase turns why a scope is closed into a phrase: "frozen by person:ann". The authority
// puts a colon after the reason, for programs.
var reasonToPhrase = strings.NewReplacer("frozen: by ", "frozen by ", "drained: by ", "drained by ",
	"reserved: for ", "reserved for ", string(lease.ReservationNotDue)+": ", "")

// foreignTenant begins the authority's refusal of a scope whose tenant this node may not
// use. The rest names those that it may.
const foreignTenant = string(lease.ForeignTenant) + ": "

// formatHolderOrigin says where the holder comes from, if that is known.
func formatHolderOrigin(h *lease.Summary) string {
	if h == nil || h.Origin == (lease.Origin{}) {
		return ""
	}
	return fmt.Sprintf("; the holder is %s; %s", h.Holder, h.Origin)
}

// formatRefusal says what was refused, why, and which command helps.
func formatRefusal(a scopeRequest, err *client.RefusedError) string {
	switch {
	case err.Scope == "": // the request itself was malformed
		return err.Detail
	case err.Reason == string(ownership.OtherSite):
		return err.Detail
	case strings.HasPrefix(err.Detail, foreignTenant): // `explain` would not find the scope
		return fmt.Sprintf("%s was not granted: %s", a, strings.TrimPrefix(err.Detail, foreignTenant))
	case err.Reason != string(ownership.Blocked):
		return fmt.Sprintf("%s was not granted: %s. See `forgeyard explain %s`", a, reasonToPhrase.Replace(err.Detail)+formatHolderOrigin(err.Holder), cmp.Or(err.Request, err.Scope))
	case len(a.scopes) != 1: // the response does not say which of them is closed
		return fmt.Sprintf("%s was not granted: %s. See `forgeyard explain %s`", a, err.Detail, cmp.Or(err.Request, err.Scope))
	}
	return fmt.Sprintf("%s is %s. See `forgeyard explain %s`", err.Scope, err.Detail, cmp.Or(err.Request, err.Scope))
}
