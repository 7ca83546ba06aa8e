package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Storage says where a lease is recorded. I6 is not promised for one that all of them have lost.
type Storage int

const (
	database Storage = 1 << iota
	Cache
	Journal
	everywhere = database | Cache | Journal
)

// Wiped notes that a node has lost files.
func (j *Judge) Wiped(node string, files Storage) {
	for _, g := range j.grants {
		if g.lease.Node == node {
			g.lost |= files
		}
	}
}

// Restored notes that the database has these leases and sessions now, and no others. Nobody can wait for a
// node that only the lost part of the history knew, so I6 needs an operator until NoteRecoveryEnd.
func (j *Judge) Restored(leases []lease.Lease, sessions []lease.Session) {
	j.noteDataLoss(leases, sessions, false)
}

// NoteLossyFailover is Restored for a failover. I6 is not promised for the grants that it has lost together
// with their node, unless a replica still knows that node.
func (j *Judge) NoteLossyFailover(leases []lease.Lease, sessions []lease.Session) {
	j.noteDataLoss(leases, sessions, true)
}

func (j *Judge) noteDataLoss(leases []lease.Lease, sessions []lease.Session, isFailover bool) {
	j.reservations = nil // the database may have lost them
	j.waiting = nil
	j.sessionsBeforeLoss, j.sessions = j.sessions, nil
	for _, of := range j.scopes {
		of.held = nil
		for _, g := range of.all {
			g.isNodeAwaited = false
			knowsNode := slices.ContainsFunc(sessions, func(s lease.Session) bool { return s.Node == g.lease.Node })
			stored := slices.IndexFunc(leases, func(l lease.Lease) bool { return l.ID == g.lease.ID && l.Epoch == g.lease.Epoch })
			if stored >= 0 && leases[stored].State != lease.Ended {
				of.held = append(of.held, g)
			}
			if stored >= 0 {
				continue
			}
			isLostByFailover := isFailover && g.lost&database == 0
			g.lost |= database
			g.isOfUnknownNode = g.isOfUnknownNode || !knowsNode
			g.isLostWithNode = g.isLostWithNode || (isLostByFailover && !knowsNode)
		}
	}
}

// isExcused reports whether nobody has to check what g leaves.
func (g *Grant) isExcused() bool {
	return g.excused || (g.isLostWithNode && !g.isNodeAwaited)
}

// keptSession is a session that a transaction has written. The replica that has got its response keeps it.
type keptSession struct {
	lease.Session
	*custody
}

const (
	shortestPause  = 10 * time.Second // after a data loss; until then no scope reopens
	sessionKeptFor = time.Hour        // from its registration, by the clock of the database
)

// keepSessions notes the new sessions that a transaction writes.
func (j *Judge) keepSessions(written []lease.Session) (facts Receipt) {
	for _, s := range written {
		if s.ExpiresAt.Sub(s.Registered) < sessionKeptFor {
			c := &custody{}
			j.sessions = append(j.sessions, keptSession{s, c})
			facts = append(facts, c)
		}
	}
	return facts
}

// awaitKeptNodes ends the exemption of the grants whose sessions a custodian has merged during the pause.
func (j *Judge) awaitKeptNodes(by *Custodian) {
	if by == nil || j.now()-j.restoredAt >= shortestPause {
		return
	}
	isMerged := map[string]bool{}
	for _, s := range j.sessionsBeforeLoss {
		if s.by == by && j.Clock().Sub(s.Registered) < sessionKeptFor {
			isMerged[s.ID] = true
		}
	}
	for _, g := range j.grants {
		g.isNodeAwaited = g.isNodeAwaited || isMerged[g.lease.Session]
	}
}

// NoteRecoveryEnd notes that an operator ends a recovery, and so answers for the nodes that the database
// does not know. The authority must still wait for the others.
func (j *Judge) NoteRecoveryEnd() {
	for _, g := range j.grants {
		g.excused = g.excused || g.isOfUnknownNode
	}
}

func isReclaimed(lines []lease.Audit, l lease.Lease) bool {
	return slices.ContainsFunc(lines, func(a lease.Audit) bool { return a.Action == "lease-reclaimed" && a.Lease == l.ID })
}

// noteReclaims ends the exemption of a data loss for the leases that are live again. What their releases
// say has to hold.
func (j *Judge) noteReclaims(lines []lease.Audit) {
	for _, a := range lines {
		if g := j.grants[grantKey{a.Lease, a.Epoch}]; g != nil && a.Action == "lease-reclaimed" {
			g.result = bothSites
		}
	}
}

// checkReclaim judges a grant that the database had lost, and has again. No history may have a successor of it.
func (j *Judge) checkReclaim(g *Grant) {
	j.notes.Say("%s is stored again", g)
	if g.successor != nil {
		j.Break("I2", "%s is stored again after %s was granted", g, g.successor)
	}
	if g.lease.Ordinal != g.grantedOrdinal { // a replica that knows its start would hide this from the other judges
		j.Break(Acknowledged, "%s is stored again without its ordinal %d", g, g.grantedOrdinal)
	}
	g.lost &^= database
	g.ended = g.lease.State == lease.Ended
	if !g.ended {
		j.checkSlotsFree(g)
		g.ledger.held = append(g.ledger.held, g)
	}
}

// Recovered notes that a recovery has left these leases and reservations, and has declared no data loss.
// It excuses nothing. A commit that is missing counts as never made, so nobody may have acted on it.
func (j *Judge) Recovered(copiedAt time.Duration, leases []lease.Lease, reservations []reservation.Reservation) {
	j.reservations = slices.DeleteFunc(reservations, func(r reservation.Reservation) bool { return r.Kind != reservation.Units })
	j.waiting = nil
	stored := make(map[grantKey]lease.Lease, len(leases))
	for _, l := range leases {
		stored[grantKey{l.ID, l.Epoch}] = l
	}
	for _, of := range j.scopes {
		of.held = nil
		for _, g := range slices.Backward(slices.Clone(of.all)) {
			if l, ok := stored[grantKey{g.lease.ID, g.lease.Epoch}]; ok {
				g.lease, g.ended = l, l.State == lease.Ended
				if !g.ended {
					of.held = append(of.held, g)
				}
			} else if g.grantedAt >= copiedAt {
				j.undoGrant(g)
			}
		}
	}
}

// undoGrant takes back a grant that is the last of its slots.
func (j *Judge) undoGrant(g *Grant) {
	of := g.ledger
	g.undone = true
	if g.acted {
		j.Break("I11", "a recovery has lost %s, under which something has acted", g)
	}
	of.all = slices.DeleteFunc(of.all, func(other *Grant) bool { return other == g })
	of.undone = append(of.undone, g)
	for i, t := range of.traces {
		if t.under == g && g.handedOnBy != nil {
			of.traces[i].under = g.handedOnBy
		}
	}
	for _, slot := range g.lease.Slots {
		delete(of.last, slot)
	}
	for _, earlier := range of.all {
		if earlier.successor == g {
			earlier.successor = nil
		}
		for _, slot := range earlier.lease.Slots {
			if slices.Contains(g.lease.Slots, slot) {
				of.last[slot] = earlier
			}
		}
	}
}

// CheckCovers judges what a sidecar finds on its disk when it starts. A lease without a cover needs an operator
// once it has expired. A crash or a power cut must not cause that.
func (j *Judge) CheckCovers(node string, hasCover func(lease string) bool) {
	if j.clonedNodes[node] {
		return
	}
	for _, g := range j.grants {
		if g.lease.Node != node || j.lostCovers[g.lease.ID] {
			continue
		}
		if g.needsCover() && !hasCover(g.lease.ID) {
			j.Break("account", "%s cannot account for a lease that is live or has expired, although it has lost no file", node)
		}
	}
}

// needsCover reports whether only an account of its node can settle g without an operator.
func (g *Grant) needsCover() bool {
	l := g.lease
	isInDoubt := g.lost != 0 || g.undone || g.grantedAt <= g.judge.restoredAt
	if !g.IsReconciled() || isInDoubt {
		return false
	}
	awaitsAccount := l.EndReason == lease.Expired && l.Unsettled && !l.Accounted
	return l.State == lease.Live || awaitsAccount
}

// NoteClone notes that a node has a twin. Neither knows the leases of the other.
func (j *Judge) NoteClone(node string) {
	if j.clonedNodes == nil {
		j.clonedNodes = map[string]bool{}
	}
	j.clonedNodes[node] = true
}

// NoteLostCover notes that a cover was in a file that its node has lost. Its request may still be on its way.
func (j *Judge) NoteLostCover(lease string) {
	if j.lostCovers == nil {
		j.lostCovers = map[string]bool{}
	}
	j.lostCovers[lease] = true
}
