package operator

import (
	"cmp"
	"context"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// maxLeasesAfterBlock is how many of the newest leases of a scope are searched for a job that has followed a block.
const maxLeasesAfterBlock = 100

// nameResolvedEffect gives --outcome without --effect to the effect that it was meant for, if somebody has
// reopened the scope first. The authority can then refuse a contradiction. It stores no outcome twice.
// After another job, the outcome may be meant for that job, so no effect gets it.
func (r *reopenRun) nameResolvedEffect(ctx context.Context, c pb.ConcurrencyServiceClient, args []string) {
	isReopened := namesOneScope(args) && len(r.listed) == 0 && len(r.checked) == 1
	if !isReopened || len(r.outcomes) != 1 {
		return
	}
	got, err := c.GetEvidence(ctx, &pb.GetEvidenceRequest{Scope: args[0]})
	if err != nil { // the reopening says why, as for an unknown scope
		return
	}
	ids, effectEpoch := selectLastResolved(got.GetEvidence().GetEffects(), r.seenEpoch)
	meantEpoch := cmp.Or(r.seenEpoch, got.GetEvidence().GetScope().GetEpoch())
	if len(ids) == 0 || mayJobHaveFollowed(ctx, c, args[0], effectEpoch, meantEpoch) {
		return
	}
	for _, id := range ids {
		said := &pb.Resolution{Effect: id, Outcome: r.outcomes[0], Seen: r.seen}
		r.checked[0].Resolutions = append(r.checked[0].Resolutions, said)
	}
}

// mayJobHaveFollowed reports whether a job may have held the scope with an epoch above after, up to until.
func mayJobHaveFollowed(ctx context.Context, c pb.ConcurrencyServiceClient, name string, after, until uint64) bool {
	if until <= after+1 { // the reopening has taken one epoch
		return false
	}
	if _, isAtSidecar := c.(sidecarClient); isAtSidecar { // it does not know the leases of other nodes
		return true
	}
	list, err := c.ListLeases(ctx, &pb.ListLeasesRequest{Scope: name, Ended: true, Limit: maxLeasesAfterBlock, SkipTotal: true})
	if err != nil {
		return true
	}
	for _, row := range list.GetLeases() { // the highest epoch first
		l := row.GetLease()
		if l.GetEpoch() <= after {
			return false
		}
		purpose := lease.Purpose(l.GetPurpose())
		isJob := purpose != lease.Reconcile && purpose != lease.Clean
		if isJob && l.GetEpoch() <= until {
			return true
		}
	}
	return true
}

// selectLastResolved returns the ids of the effects that got the outcome succeeded or failed in the last block,
// and their epoch. It ignores the holders after seenEpoch, unless that is 0.
func selectLastResolved(effects []*pb.ReportedEffect, seenEpoch uint64) (ids []string, last uint64) {
	effects = slices.DeleteFunc(slices.Clone(effects), func(r *pb.ReportedEffect) bool {
		isLater := seenEpoch != 0 && r.GetEffect().GetEpoch() > seenEpoch
		return isLater || r.GetEffect().GetState() != string(effect.Reconciled)
	})
	for _, r := range effects {
		last = max(last, r.GetEffect().GetEpoch())
	}
	for _, r := range effects {
		outcome := effect.State(r.GetResolution().GetOutcome())
		isKnown := outcome == effect.Succeeded || outcome == effect.Failed
		if isKnown && r.GetEffect().GetEpoch() == last {
			ids = append(ids, r.GetEffect().GetId())
		}
	}
	return ids, last
}

// describeContradiction returns the refusal of the first outcome that contradicts the stored one, or "". It is the
// text for a contradiction that has not reached the audit log.
func describeContradiction(e *pb.Evidence, checked *pb.CheckedScope) string {
	const auditNote = "to put yours into the audit log, repeat the command with an operator's file in --config"
	for _, said := range wire.FromResolutions(checked.GetResolutions()) {
		if stored, isStored := findStoredOutcome(e, said.Effect); isStored && stored.Contradicts(said) {
			return lease.DescribeConflict(string(said.Outcome), stored.String(), auditNote)
		}
	}
	return ""
}

// describeLateReopening says that the scope is open already, with the first stored outcome that the reopening names.
func describeLateReopening(e *pb.Evidence, checked *pb.CheckedScope) string {
	const text = lease.OpenAlready + lease.TextNotRecorded
	for _, said := range checked.GetResolutions() {
		if stored, isStored := findStoredOutcome(e, said.GetEffect()); isStored {
			return lease.AppendSentence(text, stored.String())
		}
	}
	return text
}

func findStoredOutcome(e *pb.Evidence, id string) (lease.StoredOutcome, bool) {
	at := slices.IndexFunc(e.GetEffects(), func(r *pb.ReportedEffect) bool { return r.GetEffect().GetId() == id })
	if at < 0 {
		return lease.StoredOutcome{}, false
	}
	evidence, err := wire.FromReported(e.GetEffects()[at])
	if err != nil {
		return lease.StoredOutcome{}, false
	}
	return evidence.StoredOutcome()
}
