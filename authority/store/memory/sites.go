package memory

import (
	"context"
	"maps"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
)

// sitesRow holds the sites and domains. Copies of it share what it points to, so nothing changes in place.
type sitesRow struct {
	version string
	state   domain.State
	heard   map[string]time.Time
}

// ReadSites implements store.Store.
func (s *Store) ReadSites(ctx context.Context) (store.SiteRecords, error) {
	var r store.SiteRecords
	err := s.runTransaction(ctx, "ReadSites", store.ErrUnavailable, func(c *call) error {
		a := &c.authority
		r = store.SiteRecords{Standing: c.replicaStatus(), State: a.sites.state, Heard: map[string]time.Time{}}
		r.CutAt, r.Pausing = a.cutAt, a.pausing
		maps.Copy(r.Heard, a.sites.heard)
		return c.checkCommits()
	})
	return zeroOnError(r, err)
}

// SaveSites implements store.Store.
func (s *Store) SaveSites(ctx context.Context, change store.SiteChange) error {
	var mine replicaRow
	err := s.runWrite(ctx, "SaveSites", func(c *call) (err error) {
		if err := c.lockEveryScope(); err != nil {
			return err
		}
		var st store.Standing
		switch mine, st, err = c.lockAndCountCommit(s.own.Replica); {
		case err != nil:
			return err
		case mine.id == "" && s.own.Replica != "":
			return store.ErrBehind
		case st.Domains != change.Read.Domains || st.Generation != change.Read.Generation || st.Identity != change.Read.Identity:
			return store.ErrSitesChanged
		}
		if err := c.runHook(Point{Step: StepCommit}, store.ErrOutcomeUnknown); err != nil {
			return err
		}
		c.authority.sites.version, c.authority.sites.state = change.Version, change.State
		if c.audit.add(change.Audit...); mine.id != "" {
			c.replicas.put(mine)
		}
		if c.cfg.SitesSaved != nil {
			c.cfg.SitesSaved(change.State)
		}
		return nil
	})
	if err == nil {
		s.recordAckedCommit(mine)
	}
	return err
}

// Attend implements store.Store.
func (s *Store) Attend(ctx context.Context, replica string, m domain.Mark) (store.Attendance, error) {
	var a store.Attendance
	err := s.runWrite(ctx, "Attend", func(c *call) error {
		if err := c.lockRows(lockReplica, replica); err != nil {
			return err
		}
		mine, ok := c.replicas.get(replica)
		if !ok {
			return store.ErrBehind
		}
		now := c.now()
		mine.mark, mine.attendedAt = domain.Mark{In: m.In, Renewals: max(m.Renewals, mine.mark.Renewals)}, now
		c.replicas.put(mine)
		a = store.Attendance{Generation: c.authority.generation, Domains: c.authority.sites.version}
		for _, r := range c.replicas.scan(func(r *replicaRow) bool { return r.id != replica }) {
			at, attended := r.attendedAt, !r.attendedAt.IsZero()
			if !attended {
				at = r.renewedAt
			}
			a.Add(domain.Other{ID: r.id, Mark: r.mark, Age: now.Sub(at)}, attended)
		}
		return nil
	})
	return zeroOnError(a, err)
}

// HeardFrom implements store.Store.
func (s *Store) HeardFrom(ctx context.Context, site string) error {
	return s.runWrite(ctx, "HeardFrom", func(c *call) error {
		heard := map[string]time.Time{}
		maps.Copy(heard, c.authority.sites.heard)
		heard[site] = c.now()
		c.authority.sites.heard = heard
		return nil
	})
}
