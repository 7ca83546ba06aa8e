package rpc_test

import (
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// group is one that somebody runs in at a time.
const group = "acme/workflow-group:shop.main"

// playModes tells what becomes of who comes while somebody runs, in each mode.
func (s *story) playModes(a, b *sidecar) {
	s.startRun(a, "push-1", "queue")
	s.startRun(b, "push-2", "queue")
	s.startRun(b, "nightly", "reject-new")
	s.startRun(b, "lint", "allow-parallel")
	s.endRun(a, "push-1")
	s.recordChanges(b)

	s.startRun(a, "push-3", "cancel-previous")
	s.recordChanges(b)
	s.startRun(a, "push-4", "cancel-previous")
	s.recordChanges(a)
	s.endRun(b, "push-2")
	s.recordChanges(a)

	s.endRun(a, "push-4")
	s.startRun(a, "undo", "queue", func(r *pb.Acquire) { r.Operation = "rollback" })
	s.startRun(b, "push-5", "cancel-previous")
	s.endRun(a, "undo")
}

// startRun asks for the group; who has to wait does so for an hour.
func (s *story) startRun(node *sidecar, run, mode string, change ...func(*pb.Acquire)) {
	c := acquireCommand(group)
	r := c.GetAcquire()
	r.Request = ulid.Make().String()
	r.Holder.Id = run
	r.Mode = mode
	if mode != "reject-new" {
		r.Wait = durationpb.New(time.Hour)
	}
	for _, f := range change {
		f(r)
	}
	got := node.command(c).GetAnswer()
	outcome := got.GetCode()
	if got.GetReason() != "" {
		outcome += " (" + got.GetReason() + ")"
	}
	switch {
	case got.GetDetail() != "":
		outcome += ": " + got.GetDetail()
	case got.GetHolder() != nil:
		outcome += ": " + got.GetHolder().GetHolder().GetId() + " has it"
	}
	s.record(node.name, run+" asks for the group, mode "+mode, "%s", outcome)
	if got.GetCode() == "queued" {
		s.queued = append(s.queued, r.GetRequest())
	}
	if got.GetCode() == "acquired" {
		node.claim(got)
		node.apply()
	}
}

// recordChanges tells what has changed for a node since it looked last.
func (s *story) recordChanges(node *sidecar) {
	set := node.apply(s.queued...)
	for _, w := range set.GetWaiting() {
		if w.GetState() == "left" && !s.told[w.GetRequest()] {
			s.told[w.GetRequest()] = true
			s.record(node.name, "finds out about "+w.GetHolder().GetId(), "waits no more (%s): %s", w.GetReason(), w.GetDetail())
		}
	}
	for _, l := range set.GetLeases() {
		switch {
		case l.GetState() == "granted":
			node.claim(&pb.Answer{Lease: l, Epoch: l.GetEpoch()})
			s.record(node.name, "finds out about "+l.GetHolder().GetId(), "it has the group")
		case l.GetSupersededBy() != "" && !s.told[l.GetId()]:
			s.told[l.GetId()] = true
			s.record(node.name, "finds out about "+l.GetHolder().GetId(), "it has to stop for %s, within %s", l.GetSupersededBy(), l.GetSupersedeRemaining().AsDuration())
		}
	}
}

func (s *story) endRun(node *sidecar, run string) {
	for _, l := range node.apply().GetLeases() {
		if l.GetHolder().GetId() == run {
			s.releaseLease(node, &pb.Answer{Lease: l, Epoch: l.GetEpoch()})
		}
	}
}
