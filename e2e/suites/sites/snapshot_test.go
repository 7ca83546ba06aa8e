package sites_test

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// snapshot copies the restore marker files and then the database. The result puts both back, and
// starts the site.
func (s *site) snapshot() (putBack func()) {
	markers, saved := s.replicas[0].MemoryDir(), s.w.TempDir()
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
		before := w.east.grants(globex)
		putBack := w.east.snapshot()
		w.east.handsOver(acme)
		holder := w.west.holds(prod)

		w.cut()
		putBack()
		for range 4 {
			w.east.restart()
		}
		w.heal()
		w.east.sees(acme, "elsewhere")
		w.east.sendsOn(prod)
		holder.goesOn()
		require.Equal(w, "west", w.agree(acme)[acme].Site)
		require.Contains(w, w.east.insists("concurrency", "audit", "-o", "json"), "west knows of change")
		require.Greater(w, w.east.grants(globex).generation(), before.generation())
	})
}
