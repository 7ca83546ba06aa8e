package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// snapshot copies the database and the restore marker. The result starts the site from both.
func (s *site) snapshot() (putBack func()) {
	db, marker := s.db.Snapshot(), *s.cfg.Domains
	return func() {
		s.down()
		s.db.Restore(db, memory.FileCopy)
		s.cfg.Domains, s.nodes = new(marker), nil
		s.up()
	}
}

func TestS14_FilesShowASnapshot(t *testing.T) {
	t.Parallel()
	c, east, west := eastAndWest(t)
	putBack := east.snapshot()
	east.move("acme/*", "west")
	c.cut = true
	putBack()
	c.pass(6 * time.Second)
	before := east.History().Generation

	carry := func() error {
		q, err := east.Sites.Question(t.Context(), "west", true)
		require.NoError(t, err)
		a, err := west.Sites.Answer(t.Context(), q)
		require.NoError(t, err)
		_, err = east.Sites.Learn(t.Context(), a)
		return err
	}
	require.Equal(t, domain.WasRestored, refusal(t, carry()))
	require.False(t, east.Serves(domain.Rest))
	c.pass(time.Second)
	require.Equal(t, before+1, east.History().Generation, "one data loss")

	require.NoError(t, carry())
	c.pass(time.Second)
	require.Equal(t, "west", east.domain("acme/*").Site)
	require.True(t, east.Serves(domain.Rest))
	require.Equal(t, before+1, east.History().Generation)
}

// Only north has heard of what east has lost, and west responds first.
func TestS14_ASiteWaitsForEveryOtherSite(t *testing.T) {
	t.Parallel()
	c := newCompany(t, "east", "west", "north")
	east := c.sites["east"]
	west := c.sites["west"]
	north := c.sites["north"]
	putBack := east.snapshot()
	west.down()
	east.move("acme/*", "north")
	delete(c.sites, "north") // for too short a time to count as down
	putBack()
	west.up()
	c.pass(3 * time.Second)
	require.Equal(t, lease.SiteWaits, east.node("n").take("custom:x").Reason)

	east.nodes, c.sites["north"] = nil, north
	c.pass(3 * time.Second)
	for _, s := range c.sites {
		require.Equal(t, "north", s.domain("acme/*").Site)
	}
	require.True(t, north.Serves("acme/*"))
}

func TestS14_LeasesGoOnWhileASiteWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	n := east.node("n")
	n.hold("custom:x")
	c.cut = true
	east.down()
	c.pass(3 * time.Second)
	east.up()
	require.NoError(t, n.beat())
	require.Equal(t, lease.SiteWaits, n.take("custom:y").Reason)
	c.pass(domain.AnswerIn + time.Second)
	n.hold("custom:y")
	require.Equal(t, lease.Busy, n.take("custom:x").Code)
}
