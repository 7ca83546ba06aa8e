package operator

import (
	"cmp"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxFinishedRows is how many finished effects one table has. A busy scope keeps a thousand.
const maxFinishedRows = 20

// splitFinishedSteps keeps the finished effects of the leases that close the scope apart from those of earlier jobs.
func splitFinishedSteps(e *pb.Evidence) (steps, earlier []*pb.ReportedEffect) {
	for _, r := range e.GetFinished() {
		isOwner := func(l *pb.Lease) bool { return l.GetId() == r.GetEffect().GetLease() }
		if slices.ContainsFunc(e.GetUnsettled(), isOwner) {
			steps = append(steps, r)
		} else {
			earlier = append(earlier, r)
		}
	}
	return steps, earlier
}

// listUnfinished returns the effects of e that no table of finished effects has.
func listUnfinished(e *pb.Evidence) []*pb.ReportedEffect {
	isFinished := map[string]bool{}
	for _, r := range e.GetFinished() {
		isFinished[r.GetEffect().GetId()] = true
	}
	return slices.DeleteFunc(slices.Clone(e.GetEffects()), func(r *pb.ReportedEffect) bool { return isFinished[r.GetEffect().GetId()] })
}

// writeFinishedEvidence shows how far the jobs that close the scope got, and what was written before them.
func writeFinishedEvidence(g *show.Grid, e *pb.Evidence) {
	steps, earlier := splitFinishedSteps(e)
	writeFinishedTable(g, "finished writes of other jobs", earlier)
	writeFinishedSteps(g, steps)
}

func writeFinishedSteps(g *show.Grid, steps []*pb.ReportedEffect) {
	writeFinishedTable(g, "finished steps", steps)
}

// writeFinishedTable lists the last effects in the order in which they began.
func writeFinishedTable(g *show.Grid, title string, finished []*pb.ReportedEffect) {
	if len(finished) == 0 {
		return
	}
	rows := slices.SortedFunc(slices.Values(finished), func(a, b *pb.ReportedEffect) int {
		x, y := a.GetEffect(), b.GetEffect()
		return cmp.Or(x.GetStartedAt().AsTime().Compare(y.GetStartedAt().AsTime()), cmp.Compare(x.GetId(), y.GetId()))
	})
	if len(rows) > maxFinishedRows {
		g.Line("\n%s (the last %d of %d; -o json has all):", title, maxFinishedRows, len(rows))
		rows = rows[len(rows)-maxFinishedRows:]
	} else {
		g.Line("\n%s:", title)
	}
	writeReportedEffects(g, rows)
}
