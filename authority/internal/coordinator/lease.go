package coordinator

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ForeignTenant is the reason of a request for a scope outside the caller's
// tenants.
const ForeignTenant lease.Reason = "foreign-tenant"

// Request is what every command of a session carries.
type Request struct {
	CommandID string
	Session   string // the one registered on the caller's stream
	Nonce     string
}

// Ref names one lease of the caller.
type Ref struct {
	Request
	Scope string
	Lease string
	Epoch epoch.Epoch
}

func (r Ref) lease() lease.Ref {
	return lease.Ref{Session: r.Session, Nonce: r.Nonce, Lease: r.Lease, Epoch: r.Epoch}
}

// Claim turns a grant into ownership.
func (c *Coordinator) Claim(ctx context.Context, caller Caller, r Ref) (lease.Answer, bool, error) {
	return c.onScope(ctx, caller, r.Request, r.Scope, digest("claim", []any{r.Session, r.Scope, r.Lease, r.Epoch}),
		func(s scope.Scope) fold.Action { return fold.Claim(s, r.lease()) })
}

// Renew moves the lease's own limit to extend from now.
func (c *Coordinator) Renew(ctx context.Context, caller Caller, r Ref, extend time.Duration) (lease.Answer, bool, error) {
	if extend <= 0 {
		return lease.Answer{}, false, &InputError{Field: "extend", Value: extend.String(), Problem: "must be above 0"}
	}
	return c.onScope(ctx, caller, r.Request, r.Scope, digest("renew", []any{r.Session, r.Scope, r.Lease, r.Epoch, extend}),
		func(s scope.Scope) fold.Action { return fold.Renew(s, r.lease(), extend) })
}

// Ending is how a holder ends a lease.
type Ending struct {
	Why        lease.EndReason
	Quiescence lease.Quiescence
	Succeeded  bool   // requests with a lower ordinal are outdated from now on
	HandOnTo   string // the request that gets the scope next; empty: the first that waits
}

// Release ends a lease on its holder's quiescence receipt.
func (c *Coordinator) Release(ctx context.Context, caller Caller, r Ref, e Ending) (lease.Answer, bool, error) {
	if e.Why != lease.Released && e.Why != lease.CallerGone {
		return lease.Answer{}, false, &InputError{Field: "why", Value: clip(string(e.Why)), Problem: "must be released or caller-gone"}
	}
	if err := checkQuiescence(e.Quiescence); err != nil {
		return lease.Answer{}, false, err
	}
	if e.HandOnTo != "" {
		if err := checkULID("hand_on_to", e.HandOnTo); err != nil {
			return lease.Answer{}, false, err
		}
	}
	sum := digest("release", []any{r.Session, r.Scope, r.Lease, r.Epoch, e.Why, e.Quiescence.Unknown, e.Succeeded, e.HandOnTo})
	return c.onScope(ctx, caller, r.Request, r.Scope, sum, func(s scope.Scope) fold.Action {
		release := lease.ReleaseRequest{Ref: r.lease(), Why: e.Why, Quiescence: e.Quiescence, Succeeded: e.Succeeded}
		if e.HandOnTo != "" {
			return fold.HandOn(s, release, e.HandOnTo)
		}
		return fold.Release(s, release)
	})
}

// onScope checks what all commands of a session on one scope have in common,
// and runs the action.
func (c *Coordinator) onScope(ctx context.Context, caller Caller, r Request, text string, sum [32]byte,
	action func(scope.Scope) fold.Action,
) (lease.Answer, bool, error) {
	s, err := parseScope("scope", text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	if err := access.NodeMay(caller.Node, caller.Tenants, s); err != nil {
		return refuse(ForeignTenant, err.Error())
	}
	id, err := c.identify(caller.principal(), r.CommandID, sum)
	if err != nil {
		return refuseCommand(err)
	}
	return c.do(ctx, fold.Command{Command: id, Action: action(s)})
}

// refuse is an answer that was never stored: the request could not become a
// command.
func refuse(r lease.Reason, detail string) (lease.Answer, bool, error) {
	return lease.Answer{Code: lease.Rejected, Reason: r, Detail: detail}, false, nil
}

// errTooOld is returned for a command id whose result may have been deleted.
var errTooOld = errors.New("command_id is too old")

func refuseCommand(err error) (lease.Answer, bool, error) {
	if errors.Is(err, errTooOld) {
		return refuse(lease.CommandTooOld, err.Error())
	}
	return lease.Answer{}, false, err
}

// identify makes a command's identity of what the caller sent.
func (c *Coordinator) identify(principal, id string, sum [32]byte) (store.Command, error) {
	if key, ok := strings.CutPrefix(id, keyPrefix); ok && strings.HasPrefix(principal, access.PersonPrefix) {
		return store.Command{ID: id, Principal: principal, Digest: sum}, checkText("idempotency key", key, 4*idempotency.MaxKey)
	}
	if err := checkCommandID(id, c.cfg.Clock.Now(), c.cfg.Retention.Commands); err != nil {
		return store.Command{}, err
	}
	return store.Command{ID: id, Principal: principal, Digest: sum}, nil
}
