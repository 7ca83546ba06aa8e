package domaincache_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// slowStore hands each read to the test, which says when it returns and with what.
type slowStore struct {
	store.Sites
	reads chan chan store.SiteRecords
}

func (s slowStore) ReadSites(context.Context) (store.SiteRecords, error) {
	answer := make(chan store.SiteRecords)
	s.reads <- answer
	return <-answer, nil
}

// beginRead starts a read. end makes it return a state with that serial.
func (s slowStore) beginRead(t *testing.T, c *domaincache.Cache) (end func(serial uint64)) {
	done := make(chan error, 1)
	go func() {
		_, err := c.Read(t.Context())
		done <- err
	}()
	answer := <-s.reads
	return func(serial uint64) {
		answer <- store.SiteRecords{Domains: string(rune('a' + serial)), State: domain.State{Site: "east", Serial: serial}}
		require.NoError(t, <-done)
	}
}

func TestOfTwoReadsAtOnceTheNewerStateStays(t *testing.T) {
	t.Parallel()
	s := slowStore{reads: make(chan chan store.SiteRecords)}
	c := domaincache.New(s, clock.System(), nil, zap.NewNop())
	first, second := s.beginRead(t, c), s.beginRead(t, c)
	first(2) // it has waited for a connection, and reached the database last
	second(1)
	require.EqualValues(t, 2, c.Map().Serial)

	first, second = s.beginRead(t, c), s.beginRead(t, c)
	second(4)
	first(3)
	require.EqualValues(t, 4, c.Map().Serial)
	require.False(t, c.Stale(0))

	first, second = s.beginRead(t, c), s.beginRead(t, c)
	first(5)
	second(1)
	require.True(t, c.Stale(0), "the database was restored")
}

// fullDisk is a restore marker that fails until it has room.
type fullDisk struct {
	room  bool
	state domain.State
}

func (d *fullDisk) Load() (domain.State, error) { return d.state, nil }

func (d *fullDisk) Save(s domain.State) error {
	if !d.room {
		return errors.New("no space left")
	}
	d.state = s
	return nil
}

func TestAMemoryThatHasFailedIsWrittenWithTheNextRead(t *testing.T) {
	t.Parallel()
	s, disk := slowStore{reads: make(chan chan store.SiteRecords)}, &fullDisk{}
	c := domaincache.New(s, clock.System(), disk, zap.NewNop())
	s.beginRead(t, c)(1)
	require.Error(t, c.MarkerErr())
	disk.room = true
	s.beginRead(t, c)(1)
	require.NoError(t, c.MarkerErr())
	require.EqualValues(t, 1, disk.state.Serial)
}
