package nodes

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// keepLookupTimeout bounds the search for the end of a keep. The refusal goes out without it then.
const keepLookupTimeout = 2 * time.Second

// usesKeep reports whether the request makes or demands a keep.
func (r Acquisition) usesKeep() bool { return r.KeepFor != 0 || r.IfKept }

// checkKeep validates KeepFor and IfKept without any lookup.
func (r Acquisition) checkKeep() error {
	switch {
	case r.KeepFor < 0:
		return &input.Error{Field: "keep_for", Value: r.KeepFor.String(), Problem: "must not be negative"}
	case r.usesKeep() && r.Lineage == "":
		return &input.Error{Field: "lineage", Problem: "must name the pipeline, because keep_for or if_kept is given"}
	case r.usesKeep() && r.Purpose != lease.Work:
		return &input.Error{Field: "purpose", Value: string(r.Purpose), Problem: "must be work, because keep_for or if_kept is given"}
	}
	return nil
}

// checkKeepAllowed refuses a keep that the policies do not allow, before the job has begun its work.
func (c *Coordinator) checkKeepAllowed(r Acquisition, w waitqueue.Waiter) error {
	if !r.usesKeep() {
		return nil
	}
	for _, a := range w.ScopeRequests {
		if a.Units == 0 {
			return &policy.InvalidError{Field: "scope", Value: a.Scope.String(), Allowed: "cannot be kept, because this request runs beside others and excludes nobody"}
		}
		if most := c.cfg.Policies.Find(a.Scope).Policy.LongestKeep(); r.KeepFor > most {
			return &policy.InvalidError{Field: "keep_for", Value: r.KeepFor.String(), Allowed: fmt.Sprintf("must be at most %s, the max_keep of %s", most, a.Scope)}
		}
	}
	return nil
}

// checkKeep validates the keep that a release asks for.
func (e Ending) checkKeep() error {
	if e.KeepFor < 0 || e.KeepFor > 0 && e.HandOnTo != "" {
		return &input.Error{Field: "keep_for", Value: e.KeepFor.String(), Problem: "must not be negative, and must be absent beside hand_on_to"}
	}
	return nil
}

// digestFields adds the keep to the digested fields of a release.
// Data 0.1: its digests have no keep, so nothing is added without one.
func (e Ending) digestFields(fields ...any) []any {
	if e.KeepFor != 0 {
		return append(fields, e.KeepFor)
	}
	return fields
}

// addKeepToRelease adds the keep to a release, if it asks for one. The keep gets the id of the command.
func (e Ending) addKeepToRelease(r Ref, release decide.Action) decide.Action {
	if e.KeepFor == 0 {
		return release
	}
	return decide.WithKeep(release, lease.KeepRequest{LeaseID: r.CommandID, For: e.KeepFor})
}

// GiveBack ends the keeps of a pipeline on a scope that the caller may acquire.
func (c *Coordinator) GiveBack(ctx context.Context, caller Caller, r Request, text, lineage string) (lease.Answer, bool, error) {
	if err := input.CheckName("lineage", lineage); err != nil {
		return lease.Answer{}, false, err
	}
	// The caller of the sidecar chooses the command id, so a retry can come after a restart of the sidecar.
	sum := coordinator.Digest("give-back", []any{r.Session, text, lineage}).InAnySession([]any{text, lineage})
	p := c.planScopeCommand(caller, r, text, sum, func(s scope.Scope) decide.Action {
		if denied := c.cfg.NodeGrants.MayAcquire(caller.Node, s); denied != nil {
			return decide.Deny(notAllowedRefusal(denied))
		}
		return decide.GiveBack(s, lease.GiveBackRequest{Session: r.Session, Nonce: r.Nonce, Lineage: lineage})
	})
	p.after = c.newDenialRecorder(caller.Node, lease.Holder{Kind: lease.HolderPipeline, ID: lineage})
	return c.Run(ctx, p)
}

// explainMissingKeep adds to a refusal what has become of the pipeline's keep. No transaction loads ended
// leases, so it reads them afterwards.
func (c *Coordinator) explainMissingKeep(ctx context.Context, w *waitqueue.Waiter, a lease.Answer) lease.Answer {
	ctx, cancel := context.WithTimeout(ctx, keepLookupTimeout)
	defer cancel()
	for _, wantedScope := range w.ScopeRequests {
		k, err := c.findLastKeep(ctx, wantedScope.Scope, w.Lineage)
		switch {
		case err != nil:
			return a
		case k.ID == "":
			a.Detail += "; no keep is on record: no earlier job has made one, or it was lost in a restore or a takeover"
			return a
		case k.State == lease.Ended:
			a.Detail += "; its keep " + lease.KeepEnded(k)
			return a
		}
	}
	return a
}

// findLastKeep returns the newest keep that a request of this lineage could continue, or the zero lease.
func (c *Coordinator) findLastKeep(ctx context.Context, s scope.Scope, lineage string) (last lease.Lease, err error) {
	for _, whole := range lease.Wholes(lineage) {
		found, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: s, Holder: lease.Holder{Kind: lease.HolderPipeline, ID: whole}, Ended: true, Limit: 1})
		if err != nil {
			return last, err
		}
		if len(found) > 0 && found[0].Epoch > last.Epoch {
			last = found[0]
		}
	}
	return last, nil
}
