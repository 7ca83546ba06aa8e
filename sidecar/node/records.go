package node

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// records writes what a restart needs, and holds back what must not happen before that is on disk:
//
//   - the nonce, before the node registers
//   - the session, before anything is sent under it, and again before each heartbeat
//   - the covers of a request, before it may be granted without a claim
//   - a hold and its cover, before its lease is claimed
type records struct {
	*Node
	last          uint64 // the number of the last Write
	continuations []continuation
	writeError    string           // of the last Write
	failedAt      boottime.Instant // when a Write last failed; zero: never
}

// continuation is an action that waits for a Write.
type continuation struct {
	write   uint64
	then    nextAction
	lease   string   // thenClaim, thenEndUse
	attempt uint64   // thenJoin, thenBeat
	request string   // thenAcquire
	covered []string // thenAcquire: its leases
}

type nextAction uint8

const (
	thenRegister nextAction = iota
	thenJoin
	thenBeat
	thenAcquire
	thenClaim
	thenEndUse
)

// addChanges adds changes to the transaction of this step.
func (n *records) addChanges(changes ...Change) {
	n.work.Write.Changes = append(n.work.Write.Changes, changes...)
}

// writeAndContinue adds changes like addChanges, and runs a once the transaction is durable.
func (n *records) writeAndContinue(a continuation, changes ...Change) {
	n.appendAndContinue(a, changes...)
	n.work.Write.Sync = true
}

// appendAndContinue runs a once the changes would survive the end of the process.
func (n *records) appendAndContinue(a continuation, changes ...Change) {
	n.addChanges(changes...)
	a.write = n.last + 1
	n.work.Write.Awaited = true
	n.continuations = append(n.continuations, a)
}

func (n *records) hasFailedSince(at boottime.Instant) bool {
	return n.failedAt != 0 && n.failedAt >= at
}

func (n *records) assignWriteNumber() {
	if len(n.work.Write.Changes) > 0 {
		n.last++
		n.work.Write.Number = n.last
	}
}

func (n *records) handleWritten(e Written) {
	n.writeError = ""
	if e.Err != nil {
		n.writeError = "the sidecar cannot write to its data directory: " + e.Err.Error()
		n.failedAt = n.now.Boot
		n.delegations.closeAll() // the record of a use that has ended may still be there
	}
	for len(n.continuations) > 0 && n.continuations[0].write <= e.Number {
		a := n.continuations[0]
		n.continuations = n.continuations[1:]
		switch a.then {
		case thenRegister:
			n.session.onNonceStored(e.Err)
		case thenJoin:
			n.session.onSessionStored(a.attempt, e.Err)
		case thenBeat:
			n.heartbeat.onSessionStored(a.attempt, e.Err)
		case thenAcquire:
			n.requests.onCoversStored(a, e.Err)
		case thenClaim:
			n.claims.onHoldStored(a.lease, e.Err)
		case thenEndUse:
			n.uses.onEndStored(a.lease)
		}
	}
}

func (n *records) putHold(h *hold) {
	record := h.toRecord()
	record.Processes = n.survivors.toStored(h)
	n.addChanges(record)
}

func (n *records) deleteHold(h *hold) {
	if h.term.Lease != "" {
		n.addChanges(DeleteHold(h.toRecord().ID()))
	}
}

func (n *records) putReceipt(l lease.Lease, seal epoch.Receipt) {
	if len(seal) > 0 {
		n.addChanges(Receipt{Scope: l.Scope.String(), Epoch: l.Epoch, Seal: seal})
	}
}

func (h *hold) toRecord() HoldRecord {
	t, r := &h.term, h.request
	c := HoldRecord{
		Key:             t.Key.Secret(),
		Scope:           t.Scope,
		Holder:          t.Holder,
		Purpose:         r.Purpose,
		Lease:           t.Lease,
		Epoch:           t.Epoch,
		Confirm:         t.Confirm,
		Settling:        t.Settling,
		UID:             r.UID,
		Binding:         r.Binding,
		CommandID:       r.CommandID,
		Asked:           r.storedDigest,
		Fence:           string(t.Grant.Fence),
		Slots:           string(t.Grant.Slots),
		Labels:          t.Grant.Labels,
		Warning:         t.Grant.Warning,
		SkipsReset:      t.Grant.SkipsReset,
		Shares:          h.shared,
		Lineage:         r.Lineage,
		Family:          r.Lineage,
		Trace:           t.Trace,
		KeepFor:         r.KeepFor,
		Caller:          r.process(),
		Ordinal:         r.Ordinal,
		Link:            r.Origin.Link,
		Options:         h.options,
		SharerSucceeded: h.sharerSucceeded,
		Job:             r.Job,
		Grace:           r.Grace,
		WaitingRelease:  h.waitingRelease,
		Callers:         strings.Join(r.callerChain, " "),
	}
	if d := h.delegation; d != nil {
		c.Delegation, c.DelegationEpoch = d.Lease, epoch.Epoch(d.Epoch)
	}
	for _, key := range r.enclosing {
		c.Enclosing = strings.TrimSpace(c.Enclosing + " " + key.Secret())
	}
	if len(r.holds) > 1 {
		c.Set = r.holds[0].term.Key.Secret()
		c.Place = slices.Index(r.holds, h)
	}
	if h.stage.isClosed() {
		c.End = string(t.Reason)
		c.EndDetail = t.Detail
		c.Succeeded = h.ending.Succeeded
		c.HandOnTo = h.ending.HandOnTo
		c.Keeps = h.keeps
	}
	return c
}
