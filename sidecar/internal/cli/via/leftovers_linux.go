package via

import (
	"os"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

type leftoverRules = leftover.Rules

func readLeftoverRules(kind leftover.JobKind) leftoverRules {
	rules := leftover.ReadRules(kind)
	rules.KeepsDaemons = true // only the group is ended
	return rules
}

func (g *group) isStarting(rules leftoverRules, sinceExit time.Duration) bool {
	return rules.IsStarting(g.listLeftovers(), sinceExit)
}

func (g *group) findUnfinishedWork(rules leftoverRules, addresses []string) string {
	report := rules.Inspect(g.listLeftovers(), leftover.Fence{Addresses: addresses})
	if !report.HasUnfinishedWork() {
		return ""
	}
	return report.DescribeUnfinishedWork()
}

// listLeftovers has the members of the group, and the daemons whose helpers they can be.
func (g *group) listLeftovers() []int {
	own, _ := observe.ReadStat(os.Getpid()) // without /proc there are no descendants either
	return slices.DeleteFunc(observe.ListDescendants(os.Getpid(), nil), func(pid int) bool {
		stat, _ := observe.ReadStat(pid) // one that has ended has no sockets
		return stat.Group != g.id && stat.Session == own.Session
	})
}
