package sites_test

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// takeSnapshot copies the restore marker files and then the database. The result puts both back, and
// starts the site.
func (s *site) takeSnapshot() (putBack func()) {
	markers, saved := s.Replicas[0].MarkerDir(), s.w.TempDir()
	s.freeze()
	require.NoError(s.w, os.CopyFS(saved, os.DirFS(markers)))
	s.thaw()
	database := s.backUp()
	return func() {
		s.putBack(database)
		require.NoError(s.w, errors.Join(os.RemoveAll(markers), os.Mkdir(markers, 0o700), os.CopyFS(markers, os.DirFS(saved))))
		s.start()
	}
}

// Each start raises the generation of east, as the clock does during a longer time.
func TestS14_ASnapshotFromBeforeAHandoverTakesNothingBack(t *testing.T) {
	onBothStores(t, layout{ownServer: true, swapped: true}, func(w *world) {
		before := w.east.requireGrant(globex)
		putBack := w.east.takeSnapshot()
		w.east.handsOver(acme)
		holder := w.west.startHolder(prod)

		w.cutLink()
		putBack()
		for range 4 {
			w.east.restart()
		}
		w.healLink()
		w.east.waitForCondition(acme, "elsewhere")
		w.east.sendsOn(prod)
		holder.goesOn()
		require.Equal(w, "west", w.waitForAgreement(acme)[acme].Site)
		require.Contains(w, w.east.retryCommand("concurrency", "audit", "-o", "json"), "west knows of change")
		require.Greater(w, w.east.requireGrant(globex).generation(), before.generation())
	})
}
