package memory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

// ReadRoster implements store.Recovery.
func (s *Store) ReadRoster(ctx context.Context) (store.Roster, error) {
	return runRead(ctx, s, "ReadRoster", func(*Database) store.Roster {
		r := s.roster()
		if s.own.Replica == "" { // two processes never share a marker here
			r.Ended = s.lastMarker().Replica
		}
		return r
	})
}

func (s *Store) roster() store.Roster {
	return store.Roster{
		Standing: s.db.replicaStatus(), Registered: s.db.authority.registeredWith, Acknowledged: s.own.Commits,
		Replicas: mapSlice(s.db.replicas.scan(matchAll), func(r *replicaRow) store.ReplicaRow {
			return store.ReplicaRow{ID: r.id, Membership: r.membership, Joins: r.joins, Commits: r.commits, RenewedAt: r.renewedAt, CheckIn: r.checkIn}
		}),
	}
}

// ChangeRoster implements store.Recovery.
func (s *Store) ChangeRoster(ctx context.Context, change func(store.Roster) []store.ReplicaRow) error {
	return s.runWrite(ctx, "ChangeRoster", func(c *call) error {
		if err := c.lockRows(lockRoster, ""); err != nil {
			return err
		}
		var changed []store.ReplicaRow
		roster := s.roster()
		c.runUnlocked(func() { changed = change(roster) })
		if err := c.lockRows(lockReplica, mapSlice(changed, func(r store.ReplicaRow) string { return r.ID })...); err != nil {
			return err
		}
		if err := c.runHook(Point{Step: StepCommit}, store.ErrOutcomeUnknown); err != nil {
			return err
		}
		for _, r := range changed {
			row, _ := c.replicas.get(r.ID)
			row.membership, row.joins, row.checkIn, row.commits = r.Membership, r.Joins, r.CheckIn, max(row.commits, r.Commits)
			c.replicas.put(row)
		}
		return nil
	})
}
