package operator

import (
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// listVerdictLines lays a verdict out for a pipe.
func listVerdictLines(v *pb.Verdict) []string {
	lines := slices.Clone(v.GetStatus())
	if v.GetCommand() != "" {
		lines = append(lines, strings.ToLower(v.GetTask())+" "+v.GetCommand())
	} else if v.GetTask() != "" {
		lines = append(lines, v.GetTask())
	}
	return append(lines, v.GetNotes()...)
}

// buildBrief lays a verdict out for a terminal. It begins with the sentences in first.
func buildBrief(v *pb.Verdict, first ...string) *pb.Brief {
	sentences := slices.Concat(first, v.GetStatus(), v.GetNotes())
	if v.GetTask() != "" {
		sentences = append(sentences, v.GetTask())
	}
	return &pb.Brief{Advice: sentences, Command: v.GetCommand()}
}

// readChecklist returns the checklist of s. That of an open scope is empty.
func readChecklist(s *pb.ClosedState) lease.Checklist {
	if list := wire.FromChecklist(s.GetChecklist()); list != nil {
		return *list
	}
	return lease.Checklist{}
}
