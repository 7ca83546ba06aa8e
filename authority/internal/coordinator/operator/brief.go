package operator

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// BriefAdvice returns the advice for a reader who also sees the reason, the queue and the last holders of the scope.
func (x Explanation) BriefAdvice() []string {
	reasons := []string{describeBlock(x), describeQuarantine(x), describeResetBlock(x)}
	repeats := slices.Concat(reasons, adviseQueue(x), describeLastHolder(x))
	return slices.DeleteFunc(slices.Clone(x.Advice), func(sentence string) bool { return slices.Contains(repeats, sentence) })
}

// NextCommand returns the command with which the advice ends the lease or reopens the scope. It is empty if
// the advice proposes neither.
func (x Explanation) NextCommand() string {
	command := reopenCommandLine(x)
	if x.Holder != nil && !x.isExpiredClaim() {
		command = forceReleaseCommandLine(x, x.Holder.Epoch)
	}
	proposes := func(sentence string) bool { return strings.HasSuffix(sentence, command) }
	if !slices.ContainsFunc(x.Advice, proposes) {
		return ""
	}
	return command
}

func (x Explanation) isExpiredClaim() bool {
	return x.Holder.Holder.Kind == lease.HolderPerson && !x.Holder.Alive
}
