package nodetest

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Do sends a command once. A *node.MalformedError is final. After any other error the command may
// have run: send it again.
func (c *Conn) Do(ctx context.Context, cmd node.Command) (lease.Answer, error) {
	if err := c.checkSession(cmd.Session, cmd.Nonce); err != nil {
		return lease.Answer{}, err
	}
	return roundTripAnswer(c.dispatchCommand(ctx, cmd))
}

func (c *Conn) dispatchCommand(ctx context.Context, cmd node.Command) (lease.Answer, bool, error) {
	to, r := c.replica.Nodes, inmemory.Request{CommandID: cmd.ID, Session: cmd.Session, Nonce: cmd.Nonce}
	switch {
	case cmd.Acquire != nil:
		return to.Acquire(ctx, c.caller, toAcquisition(r, cmd.Acquire))
	case cmd.Cancel != nil:
		return to.Cancel(ctx, c.caller, r, cmd.Cancel.Request, mapSlice(cmd.Cancel.Scopes, scope.Scope.String))
	case cmd.Claim != nil:
		return to.Claim(ctx, c.caller, toRef(r, *cmd.Claim))
	case cmd.Reclaim != nil && cmd.Reclaim.Lost != nil:
		return to.ReclaimLostGrant(ctx, c.caller, r, cmd.Reclaim.Lost.Lease, cmd.Reclaim.Lost.Reservation, cmd.Reclaim.Lost.Receipt)
	case cmd.Reclaim != nil:
		return to.Reclaim(ctx, c.caller, toRef(r, cmd.Reclaim.LeaseRef))
	case cmd.Release != nil:
		return to.Release(ctx, c.caller, toRef(r, cmd.Release.LeaseRef), toEnding(cmd.Release))
	case cmd.Cleaned != nil:
		return to.Cleaned(ctx, c.caller, toRef(r, cmd.Cleaned.LeaseRef), toEnding(&cmd.Cleaned.ReleaseCommand), cmd.Cleaned.Failed)
	case cmd.Account != nil:
		return to.Account(ctx, c.caller, toRef(r, cmd.Account.LeaseRef), lease.Quiescence{Unknown: cmd.Account.Unknown, Left: cmd.Account.Left})
	case cmd.Result != nil:
		return to.RecordResult(ctx, c.caller, toRef(r, cmd.Result.LeaseRef), cmd.Result.Ordinal, cmd.Result.ResetFailed)
	case cmd.Resolve != nil:
		f := cmd.Resolve
		return to.Resolve(ctx, c.caller, toRef(r, f.LeaseRef), inmemory.Finding{Resolutions: f.Resolutions, Reopen: f.Reopen, Seen: f.Seen})
	case cmd.GiveBack != nil:
		return to.GiveBack(ctx, c.caller, r, cmd.GiveBack.Scope.String(), cmd.GiveBack.Lineage)
	case cmd.Drain != nil:
		return to.DrainDevice(ctx, c.caller, toRef(r, cmd.Drain.LeaseRef), cmd.Drain.Reason)
	case cmd.Convert != nil:
		return to.Convert(ctx, c.caller, toRef(r, cmd.Convert.LeaseRef), cmd.Convert.Use)
	case cmd.Report != nil:
		return to.Run(ctx, to.PlanReport(c.caller, r, cmd.Report.Uses))
	case cmd.Close:
		return to.CloseAndReport(ctx, c.caller, r, cmd.NothingLeftIn)
	}
	return lease.Answer{}, false, &node.MalformedError{Detail: "command " + cmd.ID + ": has no action"}
}

func toAcquisition(r inmemory.Request, c *node.AcquireCommand) inmemory.Acquisition {
	return inmemory.Acquisition{
		Request: r, ID: cmp.Or(c.Request, c.Asks[0].Lease), Holder: c.Holder, Purpose: cmp.Or(c.Purpose, lease.Work),
		Wait: max(c.Wait, 0), Waited: c.Waited, Patient: c.Patient, Mode: c.Mode, Priority: c.Priority, Ordinal: c.Ordinal,
		Lineage: c.Lineage, Operation: c.Operation, Heir: c.Heir, Live: c.Live, Override: strings.TrimSpace(c.Override), Origin: c.Origin,
		KeepFor: c.KeepFor, IfKept: c.IfKept, Confined: c.Confined, FormerRequest: c.FormerRequest, MissedTurn: c.MissedTurn, Any: c.Selectors(), Enclosed: c.Enclosed,
		Asks: mapSlice(c.Asks, func(a node.LeaseAsk) inmemory.Ask {
			return inmemory.Ask{Scope: a.Scope.String(), Units: a.Units, Lease: a.Lease, Expected: a.Expected, Reservation: a.Reservation}
		}),
	}
}

func toRef(r inmemory.Request, l node.LeaseRef) inmemory.Ref {
	return inmemory.Ref{Request: r, Scope: l.Scope.String(), Lease: l.Lease, Epoch: epoch.Epoch(l.Epoch)}
}

func toEnding(c *node.ReleaseCommand) inmemory.Ending {
	return inmemory.Ending{Why: c.Why, Quiescence: c.Quiescence, Succeeded: c.Succeeded, HandOnTo: c.HandOnTo, KeepFor: c.KeepFor, Delegation: c.Delegation}
}

// roundTripAnswer encodes and decodes a response, so that it loses what the wire does not carry.
func roundTripAnswer(a lease.Answer, replayed bool, err error) (lease.Answer, error) {
	if err != nil {
		return lease.Answer{}, toNodeError(err)
	}
	return wire.FromAnswer(wire.ToAnswer(a, replayed, time.Time{}))
}

func mapSlice[V, T any](all []V, f func(V) T) (out []T) {
	for _, v := range all {
		out = append(out, f(v))
	}
	return out
}
