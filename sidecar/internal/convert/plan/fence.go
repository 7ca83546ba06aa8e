package plan

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// fenceAdvice is printed above the steps.
const fenceAdvice = `# --confine fences each connection of the command. The sidecar of each runner needs a provider for
# them: {name: all, url: "connect://*"}. Other steps of the job are not fenced.
# A scope has the policy free unless its rule says otherwise: after a crash, the next job starts at once.
# The rule of a deployment needs on_unclean_end: reconcile. Its scope then waits for the time of
# init --reopen-after, so keep the rules that init has written. If none of them matches the scope, add
# reopen_after and reopen_covers: interruptions to its rule, or somebody has to check and reopen it.
`

// isConfined reports whether the line of the job has --confine. That would fail in most containers.
func (j Job) isConfined() bool { return j.Kind == WrapCommand && !j.Work.InContainer }

// mayBeCancelled reports whether a newer run can stop the command of the job.
func (j Job) mayBeCancelled() bool { return slices.ContainsFunc(j.Locks, Lock.mayCancel) }

// mayCancel reports whether the lock can stop its holder.
func (l Lock) mayCancel() bool { return l.Mode == lease.ModeCancelPrevious || l.ModeFrom != "" }

// chooseBlockingPatterns sets blocks for the scopes of deployments. It leaves out those on which a newer
// run cancels an older one: the cancel would block the scope, and so the run that is meant to win.
func (p *Plan) chooseBlockingPatterns(uses []*patternUsage) {
	for _, u := range uses {
		mayDeploy := !p.System.hasEnvironments() && u.Capacity == 1
		if u.deployment == nil && !mayDeploy {
			continue
		}
		u.blocks = !slices.ContainsFunc(uses, func(other *patternUsage) bool {
			return other.hasCancels && scope.Match(u.pattern, other.pattern)
		})
		if !u.blocks && u.deployment != nil {
			p.Notef(u.deployment.At, "%s deploys, but a newer run can cancel a job on its scope, so the scope is free after a crash; "+
				"to block it then, and also after a cancel, add on_unclean_end: reconcile to the rule for %s",
				u.deployment.Title, u.pattern)
		}
	}
}
