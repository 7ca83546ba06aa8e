package client

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ErrUnreachable is returned when the sidecar did not respond, or when the authority
// did not respond to the sidecar. If the authority has said why it serves no sidecar, the error
// of Acquire also has a method Cause() string, which returns that reason.
var ErrUnreachable = errors.New("client: sidecar or authority unreachable")

// unservedError is an ErrUnreachable for which the authority has given a reason.
type unservedError struct {
	error
	cause string
}

// Cause returns the authority's reason.
func (e *unservedError) Cause() string { return e.cause }

// Unwrap returns the error that wraps ErrUnreachable.
func (e *unservedError) Unwrap() error { return e.error }

// BusyError is returned when the scope is held already. Its field Holder describes
// the holder. That is zero if no single holder is in the way, as when all devices of a selector are held:
// see RefusedError.As.
type BusyError struct {
	Scope   string
	Holder  lease.Summary
	Waited  bool // the request has waited for as long as it was to
	Message string
	Request string // the id that `forgeyard explain` takes; empty: there is none
	Cause   string // as in RefusedError. A scope that has a holder can be frozen too, for example
}

func (e *BusyError) Error() string {
	h := e.Holder
	if h.Holder == (lease.Holder{}) && e.Message != "" {
		return safetext.Visible(e.Message)
	}
	if h.IsKeep() {
		return safetext.Visible(e.Scope + " is " + h.DescribeKeep())
	}
	if h.Holder.Kind == lease.HolderDelegation {
		return safetext.Visible(fmt.Sprintf("%s is delegated to node %s, which has not given it back in time", e.Scope, h.Node))
	}
	text := fmt.Sprintf("%s is held by %s on node %s with epoch %d since %s; %s",
		e.Scope, h.Holder, h.Node, h.Epoch, timetext.Format(h.Since), lease.DescribeLiveness(h.State, h.Alive))
	if h.Shared {
		text += "; its lease is shared, so it may be one of several holders"
	}
	if !h.Until.IsZero() {
		text += "; its lease is due to end at " + timetext.Format(h.Until)
	}
	return safetext.Visible(withOrigin(text, h.Origin))
}

// RefusedError is returned when a request cannot be granted as it is.
type RefusedError struct {
	Reason  string // a value of ownership.Reason: refused, blocked, wait-timeout, queue-full, ...
	Detail  string
	Scope   string         // that was asked for, or the first of several; empty when the error is about something else
	Holder  *lease.Summary // of the scope, if it is in the way
	Request string         // the id that `forgeyard explain` takes; empty: there is none

	// RetryAfter is above 0 when a quota or a rate has refused the request: asking earlier is useless.
	RetryAfter time.Duration

	// Cause is the authority's own word, a value of lease.Reason: frozen, site-waits, switchover, ...
	// It is "busy" if the only obstacle is that others use the scope, and empty if it is unknown.
	Cause string
}

func (e *RefusedError) Error() string {
	prefix := e.Reason + ": "
	text := prefix + strings.TrimPrefix(e.Detail, prefix)
	if e.Reason == string(ownership.Blocked) && e.Cause == string(lease.ScopeBlocked) {
		text += ". " + lease.AdviseAtBlock("") // of several scopes, Scope need not be the blocked one
	}
	return safetext.Visible(text)
}

// As lets errors.As find a *BusyError in a refusal whose only cause is that others use the scope. Such a
// refusal keeps its own type, because programs rely on that.
func (e *RefusedError) As(target any) bool {
	busy, wantsBusy := target.(**BusyError)
	if !wantsBusy || !refusal.IsBusy(lease.Reason(e.Cause)) {
		return false
	}
	*busy = &BusyError{
		Scope:   e.Scope,
		Waited:  e.Reason == string(ownership.WaitTimeout),
		Message: e.Detail,
		Request: e.Request,
		Cause:   e.Cause,
	}
	if e.Holder != nil {
		(*busy).Holder = *e.Holder
	}
	return true
}

// SupersededError is the cause of a hold's context when a newer request replaces the
// holder. The scope is still owned. Finish the current work, then call Release.
type SupersededError struct {
	Scope string
	By    string           // the newer holder, "kind id"; lease.HolderOf reads it
	Until boottime.Instant // the scope is taken then
	// MayCleanUp says that the policy lets the holder send requests until it releases.
	MayCleanUp bool
}

func (e *SupersededError) Error() string {
	if e.MayCleanUp {
		return safetext.Visible(fmt.Sprintf("%s is superseded by %s: clean up, and release the scope", e.Scope, lease.HolderOf(e.By)))
	}
	return safetext.Visible(fmt.Sprintf("%s is superseded by %s: no new request is sent; release the scope when the current work has ended", e.Scope, lease.HolderOf(e.By)))
}

// LostError is the cause of a hold's context when its lease has ended. It says why,
// and who holds the scope instead (FC-27).
type LostError struct {
	Scope     string
	Epoch     uint64
	Reason    string
	Detail    string
	Successor *lease.Summary // nil when no other holder is known
	Cause     string         // a value of lease.EndReason if the authority has ended the lease: force-released, max-hold, ...
}

func (e *LostError) Error() string {
	text := ownership.FormatHeldScope(fmt.Sprint(e.Scope), epoch.Epoch(e.Epoch)) + " was lost: " + e.Reason
	if e.Reason == string(ownership.Moved) { // the detail is "to site west"
		text += " " + e.Detail
	} else if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	if s := e.Successor; s != nil {
		text += withOrigin(fmt.Sprintf("; %s on node %s holds it with epoch %d", s.Holder, s.Node, s.Epoch), s.Origin)
	}
	return safetext.Visible(text)
}

// RunningError is returned while another process executes the same request.
type RunningError struct {
	Key     idempotency.Name
	Node    string
	Attempt string
	Since   time.Time
}

func (e *RunningError) Error() string {
	return safetext.Visible(fmt.Sprintf("%s: node %s has been executing it since %s (attempt %s)", e.Key, e.Node, timetext.Format(e.Since), e.Attempt))
}

// ConflictError is returned when the key was used for another request.
type ConflictError struct {
	Key    idempotency.Name
	Detail string
}

func (e *ConflictError) Error() string {
	return safetext.Visible(fmt.Sprintf("%s: %s", e.Key, e.Detail))
}

// UnknownError is returned when the outcome of a request is unknown. The request is
// not executed again before an operator has resolved the attempt.
type UnknownError struct {
	Key     idempotency.Name
	Node    string // that has executed it
	Attempt string
	Why     string
}

func (e *UnknownError) Error() string {
	return safetext.Visible(fmt.Sprintf("%s: the outcome of attempt %s on node %s is unknown (%s); check the service before you retry, then use `forgeyard idempotency resolve %s`",
		e.Key, e.Attempt, e.Node, e.Why, e.Attempt))
}

// FailedError is the outcome of a request that has failed for good. The function given
// to Once returns it, and every retry of the request then gets the same error.
type FailedError struct{ Ref string }

func (e *FailedError) Error() string { return safetext.Visible("it failed: " + e.Ref) }

// NothingDoneError is returned by the function given to Once when it has changed
// nothing. A retry may then execute the request.
type NothingDoneError struct{ Cause error }

func (e *NothingDoneError) Error() string { return "nothing was done: " + e.Cause.Error() }

func (e *NothingDoneError) Unwrap() error { return e.Cause }

// OtherSiteError is returned for a scope or an idempotency key that belongs to another site than
// that of the sidecar. Nothing was done. Ask the sidecar of that site. It is also a *RefusedError.
type OtherSiteError struct {
	Site    string // its name
	Refusal *RefusedError
}

func (e *OtherSiteError) Error() string { return safetext.Visible(e.Refusal.Detail) }

func (e *OtherSiteError) Unwrap() error { return e.Refusal }

// withSite returns the refusal, as an *OtherSiteError if it has come with the name of a site.
func (e *RefusedError) withSite(site string) error {
	if site == "" {
		return e
	}
	e.Reason = string(ownership.OtherSite)
	return &OtherSiteError{Site: site, Refusal: e}
}

// siteFromStatus returns the site to which a status sends the caller, or nothing.
func siteFromStatus(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if e, ok := detail.(*pb.HoldEvent); ok {
			return e.GetSite()
		}
	}
	return ""
}

// Waited says for how long the job has waited at another site. That time counts for its queue position.
// In mode latest, the request replaces none that is newer.
func Waited(d time.Duration) Option {
	return func(o *options) {
		if d > 0 {
			o.request.Waited = durationpb.New(d)
		}
	}
}
