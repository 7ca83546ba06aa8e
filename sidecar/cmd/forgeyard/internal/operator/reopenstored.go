package operator

import (
	"context"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// nameResolvedEffect gives --outcome without --effect to the effect that it was meant for, if somebody has
// reopened the scope first. The authority can then refuse a contradiction. It stores no outcome twice.
func (r *reopenRun) nameResolvedEffect(ctx context.Context, c pb.ConcurrencyServiceClient, args []string) {
	isReopened := namesOneScope(args) && len(r.listed) == 0 && len(r.checked) == 1
	if !isReopened || len(r.outcomes) != 1 {
		return
	}
	got, err := c.GetEvidence(ctx, &pb.GetEvidenceRequest{Scope: args[0]})
	if err != nil { // the reopening says why, as for an unknown scope
		return
	}
	for _, id := range selectLastResolved(got.GetEvidence().GetEffects(), r.seenEpoch) {
		said := &pb.Resolution{Effect: id, Outcome: r.outcomes[0], Seen: r.seen}
		r.checked[0].Resolutions = append(r.checked[0].Resolutions, said)
	}
}

// selectLastResolved returns the ids of the effects that got the outcome succeeded or failed in the last block.
// It ignores the holders after seenEpoch, unless that is 0.
func selectLastResolved(effects []*pb.ReportedEffect, seenEpoch uint64) (ids []string) {
	effects = slices.DeleteFunc(slices.Clone(effects), func(r *pb.ReportedEffect) bool {
		isLater := seenEpoch != 0 && r.GetEffect().GetEpoch() > seenEpoch
		return isLater || r.GetEffect().GetState() != string(effect.Reconciled)
	})
	var last uint64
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
	return ids
}

// listStoredOutcomes returns the stored outcomes of the effects that a reopening names, and the first of them
// that it contradicts.
func listStoredOutcomes(e *pb.Evidence, checked *pb.CheckedScope) (all []lease.StoredOutcome, contradicted *lease.StoredOutcome) {
	for _, said := range wire.FromResolutions(checked.GetResolutions()) {
		at := slices.IndexFunc(e.GetEffects(), func(r *pb.ReportedEffect) bool { return r.GetEffect().GetId() == said.Effect })
		if at < 0 {
			continue
		}
		evidence, err := wire.FromReported(e.GetEffects()[at])
		stored, isStored := evidence.StoredOutcome()
		if err != nil || !isStored {
			continue
		}
		all = append(all, stored)
		if contradicted == nil && stored.Contradicts(said) {
			contradicted = &stored
		}
	}
	return all, contradicted
}

// checkStoredOutcomes returns the result of a reopening at a sidecar that comes after another one, or nil.
// The sidecar gets no lease on an open scope, so it cannot write to the audit log.
func checkStoredOutcomes(e *pb.Evidence, checked *pb.CheckedScope) *pb.Answer {
	stored, contradicted := listStoredOutcomes(e, checked)
	switch {
	case contradicted != nil:
		return newRejection(lease.OutcomeConflict, "your outcome contradicts the stored one, and was refused: "+contradicted.String()+
			". That outcome stays, and a retry acts on it. To put yours into the audit log, repeat the command with an operator's file in --config")
	case len(stored) > 0 && !isClosed(e):
		return &pb.Answer{Code: string(lease.AlreadyEnded), Detail: openAlready + "; " + stored[0].String()}
	}
	return nil
}

const openAlready = "the scope is open already, so your text was not recorded"
