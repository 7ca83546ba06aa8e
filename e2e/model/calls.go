package model

import (
	"math"
	"slices"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// calls plays the worst callers: each starts a call as soon as the gate admits one, and the call
// runs until it is cut, or until some time after the release.
type calls struct {
	clocks  *clocks
	journal *journal
	post    func(node.Event)
	trust   node.Trust
	holds   []*hold
	pauses  bool // each caller has a command, and pauses it while its hold is uncertain
}

// hold is what the core has published, with its call.
type hold struct {
	node.Entry
	running  bool
	draining bool // the core waits for the end of the call
	command  bool // the caller has named its command
	reported boottime.Instant
}

func (h *hold) mayEnd() bool { return h.running && h.draining }

func (c *calls) findOrAddHold(key ownership.Key) *hold {
	if i := slices.IndexFunc(c.holds, func(h *hold) bool { return h.Term.Key == key }); i >= 0 {
		return c.holds[i]
	}
	h := &hold{Term: ownership.Term{Key: key}}
	c.holds = append(c.holds, h)
	return h
}

func (c *calls) applyWork(w *node.Work) {
	for _, e := range w.Publish {
		c.findOrAddHold(e.Term.Key).Entry = e
	}
	if w.Trust != nil {
		c.trust = *w.Trust
	}
	for _, key := range slices.Concat(w.Cut, w.Suspend) {
		c.findOrAddHold(key).running = false
	}
	for _, key := range w.Drain {
		c.findOrAddHold(key).draining = true
	}
	c.holds = slices.DeleteFunc(c.holds, func(h *hold) bool { return slices.Contains(w.Forget, h.Term.Key) })
	for _, h := range c.holds {
		c.drainOrStartCall(h)
		c.reviewCommand(h)
	}
}

// reviewCommand names the command of a hold, and reports its pause or its end. It runs while the gate admits calls.
func (c *calls) reviewCommand(h *hold) {
	t := h.Under(&c.trust)
	switch {
	case !c.pauses:
	case t.State == ownership.Owned && !h.command:
		h.command = true
		c.post(node.Attach{Hold: t.Key, Binding: node.Binding{PID: 1, Work: "deploy", Pausable: true}})
	case t.State == ownership.Lost && h.command:
		h.command = false
		c.post(node.Silent{Hold: t.Key})
	case t.UncertainSince != 0 && t.UncertainSince != h.reported:
		h.reported = t.UncertainSince
		c.post(node.Paused{Hold: t.Key, For: h.reported})
	}
}

// drainOrStartCall reports that a hold has no call, or starts one.
func (c *calls) drainOrStartCall(h *hold) {
	switch {
	case h.running:
	case h.draining:
		h.draining = false
		c.post(node.Drained{Hold: h.Term.Key})
	case c.newPermit(h).Check() == nil:
		h.running = true
		c.journal.beginCall(node.RefOf(h.Term))
	}
}

// endCall gives the call of a released hold its outcome.
func (c *calls) endCall() {
	if i := slices.IndexFunc(c.holds, (*hold).mayEnd); i >= 0 {
		h := c.holds[i]
		h.running = false
		c.journal.settleCall(node.RefOf(h.Term))
		c.drainOrStartCall(h)
	}
}

// listUsableEpochs lists the leases under which the gate admits a call now, or lets one continue.
func (c *calls) listUsableEpochs() (all []epoch.Epoch) {
	for _, h := range c.holds {
		if p := c.newPermit(h); p.Check() == nil || h.running && p.CheckRunning() == nil {
			all = append(all, h.Term.Epoch)
		}
	}
	return all
}

// newPermit returns an earlier permit of a real gate that has h now. The gate is made anew, because
// package memo cannot read its atomic pointers.
func (c *calls) newPermit(h *hold) gate.Permit {
	g, key := gate.New(c.clocks), h.Term.Key
	g.Publish(node.Entry{Term: ownership.Term{Key: key, State: ownership.Owned, UncertainAt: math.MaxInt64, Deadline: math.MaxInt64}})
	p, _ := g.Admit(key)
	g.Publish(h.Entry)
	g.Trust(c.trust)
	return p
}
