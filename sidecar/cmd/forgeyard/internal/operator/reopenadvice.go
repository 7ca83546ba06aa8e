package operator

import (
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// reopenAdvice is what a user does at a closed scope. Each field may be empty.
type reopenAdvice struct {
	waits   []string // why the scope may reopen by itself
	command string
	notes   []string
}

const beforeReopen = "check the provider, then:"

// adviseReopen returns the next step at a closed scope, and the setting that prevents a repeat. calls are
// its effects without an outcome. It returns nothing for a response that it cannot read.
func adviseReopen(s *pb.ClosedState, calls []*pb.Effect, silent []string) reopenAdvice {
	record, err := wire.FromClosed(s)
	if err != nil {
		return reopenAdvice{}
	}
	open, err := wire.FromEffects(calls)
	if err != nil {
		return reopenAdvice{}
	}
	waits := dropEmpty(lease.AdviseAtTimedBlock(s.GetReopensIn().AsDuration()), lease.AdviseAtProbe(open))
	prevention := lease.BlockPrevention(open)
	if s.GetReopenDenied() {
		return reopenAdvice{waits: waits, notes: dropEmpty(lease.AskOperator, prevention)}
	}
	list := readChecklist(s, calls, silent)
	return reopenAdvice{waits: waits, command: list.Command(record), notes: dropEmpty(list.DescribeOutcome(open), prevention)}
}

func dropEmpty(lines ...string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}

// listLines returns the advice for a pipe.
func (r reopenAdvice) listLines() []string {
	if r.command == "" {
		return slices.Concat(r.waits, r.notes)
	}
	return slices.Concat(r.waits, []string{beforeReopen + " " + r.command}, r.notes)
}

// buildBrief returns the advice for a terminal. It begins with the sentences in first.
func (r reopenAdvice) buildBrief(first ...string) *pb.Brief {
	sentences := slices.Concat(first, r.waits, r.notes)
	if r.command != "" {
		sentences = append(sentences, beforeReopen)
	}
	return &pb.Brief{Advice: sentences, Command: r.command}
}
