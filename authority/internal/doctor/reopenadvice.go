package doctor

import (
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxAdvisedEffects bounds the length of a command, which every finding of its scope repeats.
const maxAdvisedEffects = 10

// adviseReopen sets the next step of a finding about the closed scope r. Where the command needs more
// than the checks have read, such as the silent nodes after a data loss, `evidence` prints it.
func (f *finding) adviseReopen(r lease.Record, open []effect.Effect) {
	if r.State != lease.Blocked || r.Forgotten || len(open) > maxAdvisedEffects {
		f.setAdvice("Show what the holder left behind, then reopen the scope.", evidenceCommand(f.scope))
		return
	}
	advice := "Check the provider, then reopen the scope."
	if prevention := lease.BlockPrevention(open); prevention != "" {
		advice += " " + prevention + "."
	}
	f.setAdvice(advice, lease.ReopenCommand(r, open, nil))
	f.advisesReopen = true
}

func groupEffectsByScope(calls []lease.Evidence) map[scope.Scope][]effect.Effect {
	open := map[scope.Scope][]effect.Effect{}
	for _, c := range calls {
		open[c.Effect.Scope] = append(open[c.Effect.Scope], c.Effect)
	}
	return open
}
