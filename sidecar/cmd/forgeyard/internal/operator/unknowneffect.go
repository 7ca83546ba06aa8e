package operator

import (
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// reopenRoleNote follows an advised command, because the response does not say which roles the user has.
const reopenRoleNote = "without the role concurrency.force_release, ask an operator to do that"

func describeUnknownEffect(e *pb.Effect) string {
	if (effect.Effect{Provider: e.GetProvider(), Key: e.GetIdempotencyKey()}).IsKilledCommand() {
		return fmt.Sprintf("the command `%s` was killed; its outcome is unknown", e.GetOperation())
	}
	text := fmt.Sprintf("the outcome of %s at provider %s, sent at %s, is unknown", e.GetOperation(), e.GetProvider(), show.When(e.GetStartedAt()))
	if e.GetStatus() != 0 {
		text += fmt.Sprintf(": it got %d", e.GetStatus())
	}
	return text
}

// adviseReopen returns the next step at a closed scope, and the setting that prevents a repeat. calls are
// its effects without an outcome. It returns nothing for a response that it cannot read.
func adviseReopen(s *pb.ClosedState, calls []*pb.Effect, silent []string) []string {
	record, err := wire.FromClosed(s)
	if err != nil {
		return nil
	}
	open, err := wire.FromEffects(calls)
	if err != nil {
		return nil
	}
	lines := []string{"check the provider, then: " + lease.ReopenCommand(record, open, silent), reopenRoleNote}
	if prevention := lease.BlockPrevention(open); prevention != "" {
		lines = append(lines, prevention)
	}
	return lines
}

// writeEvidenceNextStep ends the evidence of a blocked scope that nobody holds and no reset hook takes.
func writeEvidenceNextStep(g *show.Grid, e *pb.Evidence) {
	if e.GetScope().GetState() != string(lease.Blocked) || e.GetHolder() != nil {
		return
	}
	for _, l := range e.GetUnsettled() {
		if ended, err := wire.FromLease(l); err == nil && ended.IsResetDue() {
			return
		}
	}
	var calls []*pb.Effect
	for _, r := range e.GetEffects() {
		switch effect.State(r.GetEffect().GetState()) {
		case effect.Planned, effect.Started, effect.Unknown:
			calls = append(calls, r.GetEffect())
		case effect.Succeeded, effect.Failed, effect.Reconciled:
		}
	}
	g.Line("")
	for _, line := range adviseReopen(e.GetScope(), calls, e.GetSilentNodes()) {
		g.Line("%s", line)
	}
}
