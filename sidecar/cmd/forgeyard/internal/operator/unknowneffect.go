package operator

import (
	"fmt"
	"strings"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// causeUnknownOutcome is the cause of a closure whose nodes have reported an effect without an outcome.
const causeUnknownOutcome = "unknown-outcome"

// describeUnknownEffect names an effect without an outcome, and says why it has none.
func describeUnknownEffect(m *pb.Effect) string {
	name := fmt.Sprintf("effect %s of %s", m.GetId(), show.When(m.GetStartedAt()))
	e, err := wire.FromEffect(m)
	if err != nil {
		return name + " has an unknown outcome"
	}
	return name + ": " + e.DescribeUnknown()
}

// describeClosure says why s is closed, and names each effect without an outcome. If one effect is the
// whole cause, one line does both.
func describeClosure(s *pb.ClosedState) []string {
	state := s.GetScope() + " is " + strings.TrimSuffix(s.GetState(), "-for-reconciliation")
	calls := s.GetClosure().GetCalls()
	effects, err := wire.FromEffects(calls)
	if err == nil && len(effects) == 1 && s.GetClosure().GetCause() == causeUnknownOutcome {
		return []string{fmt.Sprintf("%s: %s (effect of %s)", state, effects[0].DescribeUnknown(), show.When(calls[0].GetStartedAt()))}
	}
	lines := []string{state + ": " + s.GetReason()}
	for _, e := range calls {
		lines = append(lines, describeUnknownEffect(e))
	}
	return lines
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
	step := "check the provider, then: " + lease.ReopenCommand(record, open, silent)
	if s.GetReopenDenied() {
		step = lease.AskOperator
	}
	prevention := lease.BlockPrevention(open)
	if prevention == "" {
		return []string{step}
	}
	return []string{step, prevention}
}

// writeEvidenceNextStep ends the evidence of a blocked scope that nobody holds and no reset hook takes.
// reportsDue is what is left of the pause after a data loss.
func writeEvidenceNextStep(g *show.Grid, e *pb.Evidence, reportsDue time.Duration) {
	if e.GetScope().GetState() != string(lease.Blocked) || e.GetHolder() != nil {
		return
	}
	for _, l := range e.GetUnsettled() {
		if ended, err := wire.FromLease(l); err == nil && ended.IsResetDue() {
			return
		}
	}
	if reportsDue > 0 {
		g.Line("\nThe nodes report their unfinished requests in %s, and a scope without any then reopens by itself. Run this command again after that.", reportsDue)
		return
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
