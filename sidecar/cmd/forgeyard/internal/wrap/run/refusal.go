//go:build linux

package run

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// causeOf returns the authority's reason for a request that was not granted, if it gave one.
func causeOf(err error) lease.Reason {
	if busy, ok := errors.AsType[*client.BusyError](err); ok {
		return lease.Reason(busy.Cause)
	}
	if refused, ok := errors.AsType[*client.RefusedError](err); ok {
		return lease.Reason(refused.Cause)
	}
	var unserved interface{ Cause() string }
	if errors.As(err, &unserved) {
		return lease.Reason(unserved.Cause())
	}
	return lease.NoReason
}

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
	case err.Cause == string(lease.ForeignTenant): // `explain` would not find the scope
		return fmt.Sprintf("%s was not granted: %s", a, detailAsPhrase(err.Detail))
	case err.Reason != string(ownership.Blocked):
		return fmt.Sprintf("%s was not granted: %s. See `forgeyard explain %s`", a, detailAsPhrase(err.Detail)+formatHolderOrigin(err.Holder), cmp.Or(err.Request, err.Scope))
	case err.Cause == string(lease.ScopeBlocked):
		return formatBlocked(a, err)
	case len(a.scopes) != 1: // the response does not say which of them is closed
		return fmt.Sprintf("%s was not granted: %s. See `forgeyard explain %s`", a, err.Detail, cmp.Or(err.Request, err.Scope))
	}
	return fmt.Sprintf("%s is %s. See `forgeyard explain %s`", err.Scope, err.Detail, cmp.Or(err.Request, err.Scope))
}

// formatBlocked names `explain` only with the id of a request. With a scope it needs an operator's file.
func formatBlocked(a scopeRequest, err *client.RefusedError) string {
	text := fmt.Sprintf("%s is %s. %s", err.Scope, err.Detail, lease.AskOperator)
	if len(a.scopes) != 1 { // the response does not say which of them is blocked
		text = fmt.Sprintf("%s was not granted: %s. %s", a, err.Detail, lease.AskOperator)
	}
	if err.Request == "" {
		return text
	}
	return text + ". See `forgeyard explain " + err.Request + "`"
}
