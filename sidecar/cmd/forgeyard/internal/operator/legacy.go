package operator

import (
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// Causes that only a guess needs.
const (
	causeSilentNode  = "silent-node"
	causeAwaitsReset = "awaits-reset"
)

// readVerdict returns the verdict of the authority. It is nil for an open scope.
func readVerdict(s *pb.ClosedState) *pb.Verdict {
	c := s.GetClosure()
	if c == nil || c.GetVerdict() != nil {
		return c.GetVerdict()
	}
	// Peer 0.7: it sends no verdict.
	guess := &pb.Verdict{}
	if s.GetReopensIn() != nil {
		guess.Status = []string{lease.AdviseAtTimedBlock(s.GetReopensIn().AsDuration())}
	}
	record, err := wire.FromClosed(s)
	switch {
	case err != nil || c.GetPresent() != nil:
	case c.GetResetting():
		guess.Status = []string{"It opens when its reset hook has run."}
	case s.GetReopenDenied():
		guess.Task = lease.AskOperator
	default:
		guess.Task = "Check the provider, then:"
		guess.Command = readChecklist(s).Command(record)
	}
	return guess
}

// readEvidenceVerdict is readVerdict for evidence, which comes from the operator API or from a sidecar.
func readEvidenceVerdict(e *pb.Evidence) *pb.Verdict {
	if e.GetVerdict() != nil {
		return e.GetVerdict()
	}
	addGuessedClosure(e)
	return readVerdict(e.GetScope())
}

// formatCommandLine joins a task and its command. Caller 0.6: its scripts find that line in lower case.
func formatCommandLine(v *pb.Verdict) string {
	return strings.ToLower(v.GetTask()) + " " + v.GetCommand()
}

// addGuessedClosure gives a closed scope as much of a closure as its evidence tells.
// Peer 0.7: its evidence has none.
func addGuessedClosure(e *pb.Evidence) {
	if !isClosed(e) || e.GetScope().GetClosure() != nil {
		return
	}
	c := &pb.Closure{Present: e.GetHolder(), Calls: listUnknownEffects(e)}
	mayStillRun := len(c.GetCalls()) > 0 || e.GetScope().GetReopensIn() != nil
	for _, l := range e.GetUnsettled() {
		mayStillRun = mayStillRun || l.GetUnknownEffects() > 0
		c.Resetting = c.GetResetting() || isResetDue(l)
		if l.GetEpoch() >= c.GetLast().GetEpoch() {
			c.Last = l
		}
		if c.GetSince() == nil || l.GetEndedAt().AsTime().Before(c.GetSince().AsTime()) {
			c.Since = l.GetEndedAt()
		}
		if !l.GetAccounted() && !l.GetConfirm() {
			c.UnreportedNodes = append(c.UnreportedNodes, l.GetNode())
		}
	}
	c.Cause = guessCause(e, c)
	c.Resetting = c.GetCause() == causeAwaitsReset
	isOfKnownLeases := c.GetCause() == causeSilentNode || c.GetCause() == causeUnknownOutcome
	c.Clean = isOfKnownLeases && !mayStillRun && c.GetPresent() == nil
	e.Scope.Closure = c
}

func guessCause(e *pb.Evidence, c *pb.Closure) string {
	switch {
	case e.GetScope().GetState() == string(lease.Quarantined):
		return "quarantined"
	case c.GetResetting():
		return causeAwaitsReset
	case e.GetScope().GetForgotten():
		return "history-cut"
	case c.GetLast().GetNode() == "":
		return "other"
	case len(c.GetUnreportedNodes()) > 0:
		return causeSilentNode
	}
	return causeUnknownOutcome
}
