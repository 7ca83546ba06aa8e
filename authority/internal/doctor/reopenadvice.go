package doctor

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxAdvisedNames bounds the effects and nodes in a command, which every finding of its scope repeats.
const maxAdvisedNames = 10

// tenantDataLoss stands for the scopes of a tenant that one data loss has closed. They wait for the same nodes.
type tenantDataLoss struct {
	tenant string
	at     time.Time
}

func dataLossOf(r lease.Record) tenantDataLoss {
	return tenantDataLoss{r.Scope.Tenant(), r.ForgottenAt.UTC()}
}

// readSilentNodes reads which nodes the scopes that a data loss has closed wait for. It stops at an
// error: the findings then advise `evidence`, which reads them again.
func (d *Doctor) readSilentNodes(ctx context.Context, f *facts) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	f.silentNodes = map[tenantDataLoss][]string{}
	for _, r := range f.Scopes {
		_, isRead := f.silentNodes[dataLossOf(r)]
		if !r.Forgotten || isRead {
			continue
		}
		nodes, err := d.cfg.Core.SilentNodes(ctx, r)
		if err != nil {
			return
		}
		f.silentNodes[dataLossOf(r)] = nodes
	}
}

// adviseReopen sets the next step of a finding about the scope r, whose effects without an outcome are open.
func (f *facts) adviseReopen(found *finding, r lease.Record, open []effect.Effect) {
	var silent []string
	areNodesKnown := true
	if r.Forgotten {
		silent, areNodesKnown = f.silentNodes[dataLossOf(r)]
	}
	isClosed := r.State == lease.Blocked || r.State == lease.Quarantined
	isTooLong := len(open)+len(silent) > maxAdvisedNames
	switch {
	case len(silent) > 0 && f.history.Pause > 0: // every node counts as silent during the pause
		found.setAdvice("Wait until the nodes have reported their unfinished requests. Then see what the scope still needs.", explainCommand(found.scope))
	case !isClosed || !areNodesKnown || isTooLong:
		found.setAdvice("Show what the holder left behind, then reopen the scope.", evidenceCommand(found.scope))
	default:
		found.setAdvice(f.describeReopening(r, open), lease.ReopenCommand(r, open, silent))
		found.toReopen = &r
	}
}

// describeReopening says what an operator does before the command, and which setting prevents a repeat.
func (f *facts) describeReopening(r lease.Record, open []effect.Effect) string {
	switch {
	case r.State == lease.Quarantined:
		return "Repair it, then reopen the scope."
	case f.policyInForce(r).OnUncleanEnd == lease.CleanAfter:
		return "Check the nodes that have its reset hook. Or reset it by hand, then reopen the scope."
	}
	advice := "Check the provider, then reopen the scope."
	if prevention := lease.BlockPrevention(open); prevention != "" {
		advice += " " + prevention + "."
	}
	return advice
}

func groupEffectsByScope(calls []lease.Evidence) map[scope.Scope][]effect.Effect {
	open := map[scope.Scope][]effect.Effect{}
	for _, c := range calls {
		open[c.Effect.Scope] = append(open[c.Effect.Scope], c.Effect)
	}
	return open
}
