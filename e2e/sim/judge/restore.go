package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Restored notes that the database has these leases and sessions now, and no others.
//
// I6 is not promised for a node or a scope that only the lost part of the history knew (DESIGN 5.8).
func (j *Judge) Restored(leases []lease.Lease, sessions []lease.Session) {
	for s, of := range j.scopes {
		of.held = nil
		knowsScope := slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.Scope == s })
		for _, g := range of.all {
			knowsNode := slices.ContainsFunc(sessions, func(s lease.Session) bool { return s.Node == g.lease.Node })
			stored := slices.IndexFunc(leases, func(l lease.Lease) bool { return l.ID == g.lease.ID && l.Epoch == g.lease.Epoch })
			if stored >= 0 && leases[stored].State != lease.Ended {
				of.held = append(of.held, g)
			}
			g.excused = g.excused || stored < 0 && !(knowsScope && knowsNode)
		}
	}
}
