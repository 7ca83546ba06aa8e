package machine

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// logReports notes what the core reports of its holds.
func (p *process) logReports(reports []node.Report) {
	if p.notes.Detail == agenda.Nothing {
		return
	}
	for _, r := range reports {
		t := r.Term
		if t == nil {
			isRoutine := r.What == node.HeartbeatRenewed || r.What == node.HeartbeatFailed || r.What == node.FetchFailed
			if !isRoutine {
				p.notes.Say("%s: %s", p.name, joinNonEmpty(string(r.What), r.Detail))
			}
			continue
		}
		joinsQueue := r.From == ownership.Acquiring && t.State == ownership.Waiting && t.Detail == ""
		isShown := t.State != ownership.Acquiring || p.notes.Detail == agenda.Messages
		if isShown && !joinsQueue {
			p.notes.Say("%s: the hold of %s on %s is %s",
				p.name, t.Holder.ID, t.Scope.Name(), joinNonEmpty(string(t.State), string(t.Reason), t.Detail))
		}
	}
}

// logReply notes a request with its response.
func (p *process) logReply(how string, r *node.Reply) {
	if p.notes.Detail < agenda.Messages {
		return
	}
	a := r.Answer
	answer := fmt.Sprint(joinNonEmpty(string(a.Code), string(a.Reason)), " ", a.Version, " ", a.Remaining)
	switch {
	case r.Err != nil:
		answer = r.Err.Error()
	case r.To.Fetch != nil:
		answer = fmt.Sprint(len(r.Set.Leases), " leases ", r.Set.Version, " ", r.Set.Remaining, " ", r.Set.Refused)
	}
	p.notes.Say("  %s %s #%d %s: %s", p.name, how, r.To.Number, describeMessage(r.To), answer)
}

func describeMessage(m node.Message) string {
	c := m.Command
	switch {
	case m.Beat != nil:
		return fmt.Sprint("heartbeat ", m.Beat.Applied)
	case m.Fetch != nil:
		return "fetch"
	case c == nil:
		return "look"
	case c.Acquire != nil:
		return "acquire for " + c.Acquire.Holder.ID
	case c.Claim != nil:
		return "claim " + c.Claim.Scope.Name()
	case c.Reclaim != nil:
		return "reclaim " + c.Reclaim.Scope.Name()
	case c.Release != nil:
		return fmt.Sprintf("release %s, %d unknown", c.Release.Scope.Name(), c.Release.Unknown)
	case c.Cleaned != nil:
		return "cleaned " + c.Cleaned.Scope.Name()
	case c.Account != nil:
		return fmt.Sprintf("account %s, %d unknown", c.Account.Scope.Name(), c.Account.Unknown)
	case c.Result != nil:
		return "result of " + c.Result.Scope.Name()
	case c.Convert != nil:
		return "convert " + c.Convert.Scope.Name()
	case c.Report != nil:
		return "report uses"
	case c.Cancel != nil:
		return "cancel"
	}
	return "close"
}

func joinNonEmpty(parts ...string) string { return strings.Join(without(parts, ""), ": ") }
