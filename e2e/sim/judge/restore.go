package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Places are where a lease is recorded. I6 is not promised for one that all of them have lost.
type Places int

// The places.
const (
	database Places = 1 << iota
	Cache
	Journal
	everywhere = database | Cache | Journal
)

// Wiped notes that a node has lost files.
func (j *Judge) Wiped(node string, files Places) {
	for _, g := range j.grants {
		if g.lease.Node == node {
			g.lost |= files
		}
	}
}

// Restored notes that the database has these leases and sessions now, and no others.
//
// I6 is not promised for a node that only the lost part of the history knew. Nobody can wait for it.
func (j *Judge) Restored(leases []lease.Lease, sessions []lease.Session) {
	j.reservations = nil // the database may have lost them
	for _, of := range j.scopes {
		of.held = nil
		for _, g := range of.all {
			knowsNode := slices.ContainsFunc(sessions, func(s lease.Session) bool { return s.Node == g.lease.Node })
			stored := slices.IndexFunc(leases, func(l lease.Lease) bool { return l.ID == g.lease.ID && l.Epoch == g.lease.Epoch })
			if stored >= 0 && leases[stored].State != lease.Ended {
				of.held = append(of.held, g)
			}
			if stored < 0 {
				g.lost |= database
				g.excused = g.excused || !knowsNode
			}
		}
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
	g.lost &^= database
	g.ended = g.lease.State == lease.Ended
	if !g.ended {
		j.checkSlotsFree(g)
		g.ledger.held = append(g.ledger.held, g)
	}
}
