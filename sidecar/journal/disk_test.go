//go:build linux

package journal_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func TestI4_AnIntentSurvivesAPowerLoss(t *testing.T) {
	t.Parallel()
	d := disktest.New(t)
	cfg, _ := still(t)
	cfg.Path = filepath.Join(d.Root, "journal.db")
	dead := false
	cfg.Commit = func(commit func() error) error {
		if dead {
			return syscall.EIO
		}
		return commit()
	}
	j := open(t, cfg)
	do(t, j, intent("01"))
	require.NoError(t, j.Begin(t.Context(), intent("02")))
	dead = true
	require.NoError(t, j.Close())
	d.LosePower()
	dead = false
	again := open(t, cfg)
	require.Equal(t, j.ID(), again.ID())
	require.Equal(t, map[string]effect.State{"01": effect.Succeeded, "02": effect.Unknown}, states(again.List(journal.Filter{})))
}

// In the same boot the note in memory is still there, and the disk has lost what it names.
func TestI4_ASharedIntentSurvivesAPowerLoss(t *testing.T) {
	t.Parallel()
	for _, boot := range []string{"same boot", "new boot"} {
		t.Run(boot, func(t *testing.T) {
			t.Parallel()
			d := disktest.New(t)
			s := startSharing(t, filepath.Join(d.Root, "journal.db"))
			s.connect("synced")
			s.Settle("synced", effect.Succeeded, "", 0)
			require.NoError(t, s.Flush(t.Context()))
			s.connect("lost")

			s.kill()
			d.LosePower()
			if boot == "new boot" {
				s.cfg.MemoryDir = t.TempDir()
			}
			again := open(t, s.cfg)
			require.Equal(t, s.ID(), again.ID())
			_, isKept := again.Get("lost")
			require.False(t, isKept, "the disk must lose something for this test")
			requireOneLostConnection(t, again)
		})
	}
}

// The log has room when the store has none. What it has stays through a restart on the full disk.
func TestAJournalStartsOnAFullDiskWithALog(t *testing.T) {
	t.Parallel()
	d := disktest.New(t)
	cfg, _ := still(t)
	cfg.Path = filepath.Join(d.Root, "journal.db")
	j := open(t, cfg)
	do(t, j, intent("first"))
	filler, err := os.Create(filepath.Join(d.Root, "filler"))
	require.NoError(t, err)
	for err == nil {
		if _, err = filler.Write(make([]byte, 1<<10)); err != nil && filler.Sync() == nil { // a sync frees what was reserved
			_, err = filler.Write(make([]byte, 1<<10))
		}
	}
	require.NoError(t, filler.Close())
	begun := 0
	for ; j.Begin(t.Context(), large(fmt.Sprint(begun), 20<<10)) == nil; begun++ {
		require.Less(t, begun, 1000)
	}
	require.ErrorIs(t, j.Err(), journal.ErrFull)
	require.NoError(t, j.Close())

	for _, full := range []bool{true, false} {
		again := open(t, cfg)
		require.Equal(t, j.ID(), again.ID())
		_, unknown := again.Counts("L")
		require.Equal(t, begun, unknown)
		if full {
			require.ErrorIs(t, again.Begin(t.Context(), intent("refused")), journal.ErrFull)
			require.NoError(t, os.Remove(filler.Name()))
			require.NoError(t, atomicfile.SyncDir(d.Root)) // ext4 gives the blocks back with its next commit
			require.NoError(t, again.Flush(t.Context()))
		}
		do(t, again, intent(fmt.Sprint("after-", full)))
		require.NoError(t, again.Close())
	}
}
