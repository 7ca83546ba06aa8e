package operator

import (
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxBriefRows is how many waiters, effects or former leases a terminal shows above the next command.
const maxBriefRows = 3

// printExplanation prints all of r, or on a terminal what an operator needs first.
func printExplanation(a *cli.App, r *pb.ExplainScopeResponse) error {
	brief := r.GetBrief()
	r.Brief = nil // JSON and YAML have the advice once
	return a.Print(r, func(g *show.Grid) {
		if g.IsTerminal() {
			writeBriefExplanation(g, r, brief)
		} else {
			writeScopeExplanation(g, r)
		}
	})
}

// writeBriefExplanation gives the state, the reason once, and the next command last.
func writeBriefExplanation(g *show.Grid, r *pb.ExplainScopeResponse, brief *pb.Brief) {
	g.Line("%s", formatScopeState(r))
	origin := r.GetHolder().GetOrigin()
	if r.GetShared() { // the advice names the job of each holder
		origin = nil
	}
	writeReasonAndJob(g, r.GetReason(), origin)
	if len(r.GetFinished()) > 0 {
		g.Line("  finished steps: %d. List them: forgeyard evidence %s", len(r.GetFinished()), r.GetScope())
	}
	writeBriefPolicy(g, r.GetPolicyValues())
	writeBriefHistory(g, r)
	writeFirstWaiters(g, r)
	g.Line("")
	writeBrief(g, brief)
}

func writeReasonAndJob(g *show.Grid, reason string, origin *pb.Origin) {
	if reason != "" {
		g.Paragraph("  because: ", reason)
	}
	if job := wire.FromOrigin(origin).String(); job != "" {
		g.Paragraph("  its job: ", job)
	}
}

// writeBriefPolicy puts all keys into one paragraph, so that they do not push the state off the screen.
func writeBriefPolicy(g *show.Grid, values []*pb.PolicyValue) {
	var pairs []string
	for _, v := range values {
		pairs = append(pairs, v.GetKey()+"="+v.GetValue())
	}
	if len(pairs) > 0 {
		g.Paragraph("  policy: ", strings.Join(pairs, ", "))
	}
}

// writeBriefHistory lists the last leases only for a free scope, about which there is nothing else to know.
func writeBriefHistory(g *show.Grid, r *pb.ExplainScopeResponse) {
	recent := r.GetRecent()
	if len(recent) == 0 {
		return
	}
	g.Line("  history: forgeyard leases --ended --scope %s", r.GetScope())
	if r.GetState() != "free" {
		return
	}
	g.Line("")
	recent = recent[:min(len(recent), maxBriefRows)]
	work := workColumns(slices.ContainsFunc(recent, namesWork))
	g.Header(append([]any{"LAST HOLDERS", "ENDED", "WHY"}, work.titles()...)...)
	for _, l := range recent {
		cells := []any{lease.MarkShared(show.Holder(l.GetHolder()), l.GetShared()), show.When(l.GetEndedAt()), formatEndWithDetail(l)}
		g.Row(append(cells, work.cells(l)...)...)
		g.Job(l.GetOrigin())
	}
}

func writeFirstWaiters(g *show.Grid, r *pb.ExplainScopeResponse) {
	queue := slices.Concat(r.GetQueue(), r.GetQueueByLabel())
	if len(queue) == 0 {
		return
	}
	g.Line("\nwaiting: %d. Details: forgeyard waiters --scope %s", r.GetQueued()+r.GetQueuedByLabel(), r.GetScope())
	g.Header("POS", "HOLDER", "NODE", "SINCE", "STATE", show.SharedTitle)
	for _, w := range queue[:min(len(queue), maxBriefRows)] {
		state := show.Yes(w.GetParked() != "", "parked", w.GetState())
		g.Row(show.Number(w.GetPosition()), show.Holder(w.GetHolder()), w.GetNode(), show.When(w.GetSince()), state, show.Shared(w.GetShared()))
		g.Job(w.GetOrigin())
	}
}

// writeBrief lists the advice. The command has a line of its own, at the end.
func writeBrief(g *show.Grid, brief *pb.Brief) {
	for _, sentence := range brief.GetAdvice() {
		g.Paragraph("- ", sentence)
	}
	if brief.GetCommand() != "" {
		g.Line("  %s", brief.GetCommand())
	}
}
