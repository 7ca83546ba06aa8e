package postgres_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// restorable is a database whose rows a test puts back by hand.
type restorable struct {
	t          *testing.T
	url        string
	markerPath string
	conn       *pgx.Conn
}

func newRestorable(t *testing.T) restorable {
	t.Helper()
	r := restorable{t: t, url: newMigratedDatabase(t), markerPath: filepath.Join(t.TempDir(), "memory", "postgres.json")}
	var err error
	r.conn, err = pgx.Connect(t.Context(), r.url)
	require.NoError(t, err)
	t.Cleanup(func() { r.conn.Close(context.Background()) })
	return r
}

func (r restorable) sql(statement string) {
	r.t.Helper()
	_, err := r.conn.Exec(r.t.Context(), statement)
	require.NoError(r.t, err)
}

func (r restorable) open() *postgres.Store {
	r.t.Helper()
	s, err := postgres.Open(r.t.Context(), postgres.Config{URL: r.url, MaxTTL: time.Minute, MaxPause: time.Minute, MarkerPath: r.markerPath})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { s.Close() })
	return s
}

// start is one process that registers.
func (r restorable) start(id string) (*postgres.Store, store.ReplicaStatus) {
	r.t.Helper()
	s := r.open()
	st, err := s.RegisterReplica(r.t.Context(), store.Incarnation{ID: id, Live: time.Minute})
	require.NoError(r.t, err)
	return s, st
}

func (r restorable) grant(s store.Store) error {
	r.t.Helper()
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(r.t, err)
	_, err = raiseEpoch(r.t.Context(), s, sc)
	return err
}

func TestFC97_ARunningReplicaGrantsNothingOnAnOlderCopy(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, _ := r.start("I1")
	for range 3 {
		require.NoError(t, r.grant(s))
	}
	r.sql(`UPDATE incarnation SET commits = commits - 1`)
	require.ErrorIs(t, r.grant(s), store.ErrBehind)
	st, err := s.Renew(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.True(t, st.Behind)
	require.False(t, st.Missing)

	again, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Witness: st.Generation, Used: st.Generation})
	require.NoError(t, err)
	require.True(t, again.MayHaveLostData)
	require.NoError(t, r.grant(s))
	r.sql(`DELETE FROM incarnation`)
	require.ErrorIs(t, r.grant(s), store.ErrBehind)
}

// A late heartbeat revives its session. On an older copy that would renew a lease whose scope has had
// another holder since.
func TestI5_ARunningReplicaConfirmsNothingOnAnOlderCopy(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, _ := r.start("I1")
	r.sql(`INSERT INTO session VALUES ('S', 'n', '{acme}', 'N', '', 0, 0, '15s', now(), now(), 0, 0, 0, NULL, '')`)
	require.NoError(t, r.grant(s))
	confirms := func(want error) {
		_, err := s.Heartbeat(t.Context(), []lease.Beat{{Session: "S", Nonce: "N"}}, false)
		require.ErrorIs(t, err, want)
		_, err = s.Set(t.Context(), "S", nil)
		require.ErrorIs(t, err, want)
	}
	confirms(nil)
	r.sql(`UPDATE incarnation SET commits = commits - 1`)
	confirms(store.ErrBehind)
	r.sql(`DELETE FROM incarnation`)
	confirms(store.ErrBehind)
}

// One copy was restored twice. The replica that came first the second time had missed the first raise.
func TestI2_ARunningReplicaNoticesThatItsGenerationWasIssuedAgain(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, used := r.start("I1")
	r.sql(`UPDATE incarnation SET id = 'I2'`)
	r.sql(`UPDATE authority SET cut_at = clock_timestamp()`)
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Used: used.Generation})
	require.NoError(t, err)
	require.True(t, st.MayHaveLostData)
	require.Greater(t, st.Generation, used.Generation)
}

// Replicas know a decision by its time, so a late one would take the new decision for the lost one.
func TestChangeNode_RepeatsNoLostTimeWhileTheClockIsBehind(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s := r.open()
	revoke := store.NodeChange{Name: "runner-1", Tenants: []string{"acme"}, To: store.NodeRevoked, By: "kim", Reason: "stolen"}
	require.NoError(t, s.ChangeNode(t.Context(), revoke))
	revoke.From = store.NodeAdmitted
	backedUpAt := time.Now().Add(time.Hour).Truncate(time.Second)

	restoreAndRevoke := func() time.Time {
		_, err := r.conn.Exec(t.Context(), `UPDATE node SET state = $1, changed_at = $2`, string(store.NodeAdmitted), backedUpAt)
		require.NoError(t, err)
		require.NoError(t, s.ChangeNode(t.Context(), revoke))
		nodes, err := s.Named(t.Context(), revoke.Name)
		require.NoError(t, err)
		require.Len(t, nodes, 1)
		require.Greater(t, nodes[0].ChangedAt, backedUpAt, "it must be later than the decision that it replaces")
		return nodes[0].ChangedAt
	}
	lost := restoreAndRevoke()
	repeated := restoreAndRevoke()
	require.NotEqual(t, lost, repeated) // two random steps are equal once in a million runs
}

// Every process has ended, and the next one starts where one of them was.
//
// Field case FC-97: Restoring the same dump twice issued the same epochs again.
// Here: Each replica keeps the highest generation outside the database too, and the generation also follows the clock.
func TestFC97_AStartComparesTheDatabaseWithTheOutsideMemory(t *testing.T) {
	t.Parallel()
	const old = `UPDATE incarnation SET renewed_at = renewed_at - interval '2 minutes'`
	for name, c := range map[string]struct {
		restore func(r restorable)
		cut     bool
		doubt   string
	}{
		"nothing was restored":            {func(r restorable) { r.sql(old) }, false, ""},
		"a quick restart":                 {func(restorable) {}, false, ""},
		"the copy lacks a commit":         {func(r restorable) { r.sql(`UPDATE incarnation SET commits = commits - 1`) }, true, ""},
		"the copy lacks the replica":      {func(r restorable) { r.sql(`DELETE FROM incarnation`) }, true, ""},
		"the copy is from before any use": {func(r restorable) { r.sql(`DELETE FROM incarnation`); r.sql(`UPDATE authority SET system_id = ''`) }, true, ""},
		"the copy has a lower generation": {func(r restorable) { r.sql(`UPDATE authority SET generation = generation - 1`) }, true, ""},
		"a cut has issued the generation again": {func(r restorable) {
			r.sql(`UPDATE incarnation SET id = 'I2'`)
			r.sql(`UPDATE authority SET cut_at = clock_timestamp()`)
		}, true, ""},
		"the memory is gone":              {func(r restorable) { r.sql(old); r.writeMarker("") }, false, "no restore marker file"},
		"the memory is damaged":           {func(r restorable) { r.sql(old); r.writeMarker("{") }, false, "no restore marker file"},
		"the memory is gone, others live": {func(r restorable) { r.writeMarker("") }, false, ""},
		"another replica worked for longer": {func(r restorable) {
			r.sql(old)
			r.sql(`INSERT INTO incarnation (id, renewed_at) VALUES ('I2', clock_timestamp() + interval '2 minutes')`)
		}, false, "other replicas worked until"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRestorable(t)
			s, first := r.start("I1")
			require.Empty(t, first.Doubt, "a new database")
			require.False(t, first.MayHaveLostData)
			require.NoError(t, r.grant(s))
			require.NoError(t, s.Close())

			c.restore(r)
			_, st := r.start("I3")
			require.Equal(t, c.cut, st.MayHaveLostData)
			if c.doubt == "" {
				require.Empty(t, st.Doubt)
			} else {
				require.Contains(t, st.Doubt, c.doubt)
			}
			require.Equal(t, c.cut || c.doubt != "", st.Now.Equal(st.DataLossAt), "who starts next waits too")
			require.Equal(t, c.cut || c.doubt != "", st.Pausing)
			if c.cut {
				require.Greater(t, st.Generation, first.Generation)
			}
		})
	}
}

// writeMarker replaces the restore marker.
func (r restorable) writeMarker(text string) {
	r.t.Helper()
	require.NoError(r.t, os.Remove(r.markerPath))
	if text != "" {
		require.NoError(r.t, os.WriteFile(r.markerPath, []byte(text), 0o600))
	}
}

// A full disk beside the replica stops nothing that the database can do.
func TestAStoreWorksWithoutItsOutsideMemory(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	r.markerPath = "/dev/null/postgres.json"
	s, st := r.start("I1")
	require.Error(t, st.MarkerErr)
	require.NoError(t, r.grant(s))
	st, err := s.Renew(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.ErrorContains(t, st.MarkerErr, r.markerPath[:9])
}

// A wrong memory_path must not cost anybody a file.
func TestAFileThatIsNoOutsideMemoryIsLeftAlone(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	r.markerPath = filepath.Join(t.TempDir(), "sidecar.yaml")
	require.NoError(t, os.WriteFile(r.markerPath, []byte("node: n1\n"), 0o600))
	s, st := r.start("I1")
	require.ErrorContains(t, st.MarkerErr, r.markerPath+" is not a restore marker file")
	require.NoError(t, r.grant(s))
	st, err := s.Renew(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.Error(t, st.MarkerErr)
	kept, err := os.ReadFile(r.markerPath)
	require.NoError(t, err)
	require.Equal(t, "node: n1\n", string(kept))
}

// A replica of release 0.1 works beside this one: it does not count.
func TestAReplicaOfTheReleasedVersionEnlistsAndRenews(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, first := r.start("I1")
	r.sql(`INSERT INTO incarnation (id, renewed_at) VALUES ('old', clock_timestamp()) ON CONFLICT (id) DO UPDATE SET renewed_at = excluded.renewed_at`)
	r.sql(`UPDATE incarnation SET renewed_at = clock_timestamp() WHERE id = 'old'`)
	require.NoError(t, r.grant(s))
	require.NoError(t, s.Close())
	r.writeMarker("")
	_, st := r.start("I2")
	require.Empty(t, st.Doubt, "the first start of a rolling upgrade pauses nobody")
	require.Equal(t, first.Generation, st.Generation)
}

// The first replica that comes to the restored copy has no restore marker. The next one has seen
// what was lost.
func TestFC97_ADoubtHidesNoCutFromTheNextReplica(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	running, before := r.start("I1")
	require.NoError(t, r.grant(running))
	r.sql(`DELETE FROM incarnation`)
	r.markerPath = ""
	_, st := r.start("I2")
	require.False(t, st.MayHaveLostData)
	require.NotEmpty(t, st.Doubt)

	require.ErrorIs(t, r.grant(running), store.ErrBehind)
	again, err := running.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Witness: before.Generation, Used: before.Generation})
	require.NoError(t, err)
	require.True(t, again.MayHaveLostData)
}

// A planned switchover may lose the last renewals, and no grant.
func TestAPlannedSwitchoverThatLosesRenewalsIsNoCut(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	first, before := r.start("I1")
	r.markerPath = filepath.Join(t.TempDir(), "other.json")
	second, _ := r.start("I2")
	for _, s := range []store.Store{first, second} {
		require.NoError(t, r.grant(s))
	}
	require.NoError(t, first.PrepareSwitchover(t.Context(), "nonce"))
	r.sql(`UPDATE incarnation SET commits = commits - 1`)
	r.sql(`UPDATE authority SET timeline = '00000000'`)
	for id, s := range map[string]store.Store{"I1": first, "I2": second} {
		st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: id, Live: time.Minute, Used: before.Generation})
		require.NoError(t, err)
		require.False(t, st.MayHaveLostData, id)
		require.NoError(t, r.grant(s))
	}
	require.NoError(t, second.Close())
	_, st := r.start("I3")
	require.False(t, st.MayHaveLostData, "nor at a start")

	r.sql(`UPDATE incarnation SET commits = commits - 1`)
	require.ErrorIs(t, r.grant(first), store.ErrBehind, "a later restore is noticed")
}
