package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// records writes what a restart needs, and holds back what must not happen before that is on disk:
//
//   - the nonce, before the node registers
//   - the session, before anything is said under it, and again before each heartbeat
//   - a hold and its cover, before its lease is claimed
type records struct {
	*Node
	last    uint64 // the number of the last Write
	awaited []awaited
	problem string // of the last Write
}

// awaited is something that follows a Write.
type awaited struct {
	write   uint64
	then    sequel
	lease   string // thenClaim
	attempt uint64 // thenJoin, thenBeat
}

type sequel uint8

const (
	thenRegister sequel = iota
	thenJoin
	thenBeat
	thenClaim
)

// write adds changes to the transaction of this step.
func (n *records) write(changes ...Change) {
	n.work.Write.Changes = append(n.work.Write.Changes, changes...)
}

// writeBefore does the same, and goes on with a when the transaction is done.
func (n *records) writeBefore(a awaited, changes ...Change) {
	n.write(changes...)
	a.write, n.work.Write.Sync = n.last+1, true
	n.awaited = append(n.awaited, a)
}

func (n *records) commit() {
	if len(n.work.Write.Changes) > 0 {
		n.last++
		n.work.Write.Number = n.last
	}
}

func (n *records) written(e Written) {
	n.problem = ""
	if e.Err != nil {
		n.problem = "the sidecar cannot write to its data directory: " + e.Err.Error()
	}
	for len(n.awaited) > 0 && n.awaited[0].write <= e.Number {
		a := n.awaited[0]
		n.awaited = n.awaited[1:]
		switch a.then {
		case thenRegister:
			n.session.nonceStored(e.Err)
		case thenJoin:
			n.session.stored(a.attempt, e.Err)
		case thenBeat:
			n.heartbeat.stored(a.attempt, e.Err)
		case thenClaim:
			n.claims.stored(a.lease, e.Err)
		}
	}
}

func (n *records) putHold(h *hold) { n.write(h.record()) }

func (n *records) deleteHold(h *hold) {
	if h.term.Lease != "" {
		n.write(DeleteHold(h.record().ID()))
	}
}

func (n *records) putReceipt(l lease.Lease, seal epoch.Receipt) {
	if len(seal) > 0 {
		n.write(Receipt{Scope: l.Scope.String(), Epoch: l.Epoch, Seal: seal})
	}
}

// record returns the hold as the disk keeps it.
func (h *hold) record() HoldRecord {
	t, r := &h.term, h.of
	c := HoldRecord{
		Key: t.Key.Secret(), Scope: t.Scope, Holder: t.Holder, Purpose: r.Purpose, Lease: t.Lease, Epoch: t.Epoch, Confirm: t.Confirm, Settling: t.Settling,
		UID: r.UID, Binding: r.Binding, CommandID: r.CommandID, Asked: r.digested, Fence: string(t.Grant.Fence), Slots: string(t.Grant.Slots),
		Shares: h.shared, Lineage: r.Lineage, Family: r.family, Trace: t.Trace, KeepFor: r.KeepFor,
	}
	if len(r.holds) > 1 {
		c.Set, c.Place = r.holds[0].term.Key.Secret(), slices.Index(r.holds, h)
	}
	if h.stage.closed() {
		c.End, c.EndDetail, c.Succeeded, c.HandOnTo = string(t.Reason), t.Detail, h.ending.Succeeded, h.ending.HandOnTo
		c.Keeps = h.keeps
	}
	return c
}
