package lease

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
)

// AskOperator is the next step at a blocked scope for a job or a viewer, who may not reopen it.
const AskOperator = "If it stays blocked, ask an operator to check the provider and reopen the scope"

// BlockNotice is what the job of l is told when its release has blocked the scope.
func BlockNotice(l Lease, q Quiescence) string {
	notice := fmt.Sprintf("%s is blocked: %s. %s", l.Scope, formatBlockReason(l, q), AskOperator)
	if prevention := BlockPrevention(q.Left); prevention != "" {
		notice += ". " + prevention
	}
	return notice
}

// BlockPrevention names the setting that prevents a block by the effect that the reason names. It is
// empty if there is none.
func BlockPrevention(open []effect.Effect) string {
	if len(open) == 0 {
		return ""
	}
	return firstEffect(open).DescribePrevention()
}

// ReopenCommand is the next step at a blocked scope for an operator. open are its effects without an
// outcome, and silent the nodes that have not reported since a data loss. The epoch keeps a command
// that is run late from reopening a later block. The ids keep an outcome from going to an effect that a
// node reports later, under the same epoch.
//
// The command needs no quotes: the names of scopes and nodes, and the ids of effects, have no character
// that a shell interprets. If OUTCOME is not replaced, the command fails and names the allowed values.
func ReopenCommand(r Record, open []effect.Effect, silent []string) string {
	line := fmt.Sprintf("forgeyard reopen %s --epoch %d", r.Scope, r.Epoch)
	byID := func(a, b effect.Effect) int { return strings.Compare(a.ID, b.ID) }
	for _, e := range slices.SortedFunc(slices.Values(open), byID) {
		line += " --effect " + e.ID + " --outcome OUTCOME"
	}
	if len(silent) > 0 {
		line += " --without " + strings.Join(silent, ",")
	}
	return line + " --seen TEXT"
}

// UnresolvedEffects returns the effects of the evidence that have no outcome.
func UnresolvedEffects(evidence []Evidence) []effect.Effect {
	var open []effect.Effect
	for _, e := range evidence {
		if e.Unresolved() {
			open = append(open, e.Effect)
		}
	}
	return open
}
