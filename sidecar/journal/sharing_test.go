package journal_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// sharingJournal is a journal whose connections share syncs, and whose clock stands.
type sharingJournal struct {
	*journal.Journal
	t       *testing.T
	cfg     journal.Config // for the next process
	clock   *clocktest.Manual
	commits atomic.Int64
	failure atomic.Value // the syscall.Errno of each commit, unless it is 0
	moved   chan error
	// failsLate lets each commit fail after it has written.
	failsLate atomic.Bool
}

// startSharing takes "" for a path in a new folder.
func startSharing(t *testing.T, path string) *sharingJournal {
	s := &sharingJournal{t: t, moved: make(chan error, 100)}
	s.failure.Store(syscall.Errno(0))
	s.cfg, s.clock = still(t)
	s.cfg.MemoryDir = t.TempDir()
	if path != "" {
		s.cfg.Path = path
	}
	watched := s.cfg
	watched.Commit = func(commit func() error) error {
		s.commits.Add(1)
		if errno := s.failure.Load().(syscall.Errno); errno != 0 {
			return errno
		}
		err := commit()
		if s.failsLate.Load() {
			return syscall.EIO
		}
		return err
	}
	watched.Move = func(move func() error) error {
		err := move()
		s.moved <- err
		return err
	}
	s.Journal = open(t, watched)
	return s
}

func connection(id string) effect.Effect {
	e := intent(id)
	e.Key = ""
	e.Operation = "connect web1:22"
	e.Stream = true
	e.UnknownCause = effect.CauseConnection
	return e
}

func (s *sharingJournal) connect(id string) {
	s.t.Helper()
	require.NoError(s.t, s.Begin(s.t.Context(), connection(id)))
}

func (s *sharingJournal) upload(id string) {
	s.t.Helper()
	s.connect(id)
	s.Settle(id, effect.Succeeded, "", 0)
	s.AppendOutcomes()
}

func (s *sharingJournal) listNotes() []string {
	notes, err := filepath.Glob(filepath.Join(s.cfg.MemoryDir, "*"))
	require.NoError(s.t, err)
	return notes
}

// kill closes the journal without a further write, and leaves its note in memory.
func (s *sharingJournal) kill() {
	notes := s.listNotes()
	for _, note := range notes {
		require.NoError(s.t, os.Link(note, note+".kept"))
	}
	s.failure.Store(syscall.EIO)
	require.NoError(s.t, s.Close())
	for _, note := range notes {
		require.NoError(s.t, os.Rename(note+".kept", note))
	}
}

// flushByTimer lets one interval pass in which something was recorded.
func (s *sharingJournal) flushByTimer() {
	s.clock.WaitForTimers(1)
	s.clock.Advance(200 * time.Millisecond)
	require.NoError(s.t, <-s.moved)
}

func listUnsettled(j *journal.Journal) map[string]effect.State {
	return states(j.List(journal.Filter{Left: true}))
}

func requireOneLostConnection(t *testing.T, j *journal.Journal) {
	t.Helper()
	left := j.Changes(10)
	require.Len(t, left, 1)
	require.Equal(t, effect.Unknown, left[0].State)
	require.Equal(t, "connect web1:22", left[0].Operation)
	require.Equal(t, effect.CauseConnectionCut, left[0].UnknownCause)
	require.Contains(t, left[0].DescribeUnknown(), "ssh to web1 stands for the job's last ones there")
	_, unknown := j.Counts("L")
	require.Equal(t, 1, unknown)
}

func TestBegin_ConnectionsShareASync(t *testing.T) {
	t.Parallel()
	s := startSharing(t, "")
	for i := range 100 {
		s.upload(fmt.Sprint(i))
	}
	s.connect("open")
	require.EqualValues(t, 1, s.commits.Load())
	require.Len(t, s.List(journal.Filter{State: effect.Succeeded}), 100, "each has its own outcome")

	s.kill()
	again := open(t, s.cfg)
	require.Equal(t, map[string]effect.State{"open": effect.Unknown}, listUnsettled(again))
	require.Len(t, again.List(journal.Filter{}), 101)
	require.Empty(t, s.listNotes())
}

func TestBegin_SharesNoSyncWithOtherIntents(t *testing.T) {
	t.Parallel()
	s := startSharing(t, "")
	s.upload("first")
	otherAddress := connection("other address")
	otherAddress.Digest[0] = 1
	for _, e := range []effect.Effect{otherAddress, intent("request"), intent("same request")} {
		before := s.commits.Load()
		require.NoError(t, s.Begin(t.Context(), e))
		require.Equal(t, before+1, s.commits.Load(), e.ID)
	}
}

func TestBegin_SyncsAGivenUpWriteBeforeTheNextConnection(t *testing.T) {
	t.Parallel()
	s := startSharing(t, "")
	s.connect("given up")
	s.MarkWriteLeft("given up")
	s.connect("next")
	require.EqualValues(t, 2, s.commits.Load())
}

func TestBegin_SyncsEachConnectionWithoutANote(t *testing.T) {
	t.Parallel()
	s := startSharing(t, "")
	require.NoError(t, os.Remove(s.cfg.MemoryDir))
	s.upload("first")
	s.upload("second")
	require.EqualValues(t, 2, s.commits.Load())

	s.kill()
	require.Empty(t, listUnsettled(open(t, s.cfg)), "no connection was open")
}

func TestOpen_AddsNoConnectionAfterAKillInTheFirstSync(t *testing.T) {
	t.Parallel()
	s := startSharing(t, "")
	s.failsLate.Store(true)
	require.ErrorIs(t, s.Begin(t.Context(), connection("first")), journal.ErrFailed)
	s.kill()
	require.Equal(t, map[string]effect.State{"first": effect.Unknown}, listUnsettled(open(t, s.cfg)))
}

func TestBegin_RefusesAConnectionAfterAFailedSync(t *testing.T) {
	t.Parallel()
	for errno, want := range map[syscall.Errno]error{syscall.EIO: journal.ErrFailed, syscall.ENOSPC: journal.ErrFull} {
		s := startSharing(t, "")
		s.upload("first")
		s.failure.Store(errno)
		require.ErrorIs(t, s.Flush(t.Context()), want)
		require.ErrorIs(t, s.Begin(t.Context(), connection("second")), want)
		_, isKept := s.Get("second")
		require.False(t, isKept, "a job that retries would fill the memory")
	}
}

func TestBegin_SharesNoSyncThatHasNotEnded(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	cfg.MemoryDir = t.TempDir()
	var hangs atomic.Bool
	cfg.Commit = func(commit func() error) error {
		if hangs.Load() {
			<-t.Context().Done()
		}
		return commit()
	}
	j := open(t, cfg)
	do(t, j, intent("opens the log"))
	hangs.Store(true)
	for _, id := range []string{"first", "second"} {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		require.ErrorIs(t, j.Begin(ctx, connection(id)), context.DeadlineExceeded)
		cancel()
	}
}

func TestI4_ASharedIntentCountsWithoutAProof(t *testing.T) {
	t.Parallel()
	faults := map[string]func(s *sharingJournal, synced files){
		"a failed sync has dropped pages": func(s *sharingJournal, synced files) {
			s.kill()
			synced.write(s.t, s.cfg)
		},
		"the same before an orderly stop": func(s *sharingJournal, synced files) {
			s.failure.Store(syscall.EIO)
			require.NoError(s.t, s.Close())
			synced.write(s.t, s.cfg)
		},
		"a reboot has lost nothing": func(s *sharingJournal, _ files) {
			s.kill()
			s.cfg.MemoryDir = s.t.TempDir()
		},
		"the note is empty": func(s *sharingJournal, _ files) {
			s.kill()
			require.NoError(s.t, os.Truncate(s.listNotes()[0], 0))
		},
		"the note is of another user": func(s *sharingJournal, _ files) {
			exectest.NeedRoot(s.t, "to give a file away")
			s.kill()
			require.NoError(s.t, os.Chown(s.listNotes()[0], 65534, 65534))
		},
	}
	for name, strike := range faults {
		for _, place := range []string{"log", "store"} {
			t.Run(name+"/"+place, func(t *testing.T) {
				t.Parallel()
				s := startSharing(t, "")
				s.upload("first")
				if place == "store" {
					s.flushByTimer()
				}
				synced := readFiles(t, s.cfg)
				s.upload("second")
				strike(s, synced)

				for range 2 { // the second start finds the same effect
					again := open(t, s.cfg)
					requireOneLostConnection(t, again)
					require.NoError(t, again.Close())
				}
			})
		}
	}
}

func TestASharedIntentLeavesNothingAfterItsEnd(t *testing.T) {
	t.Parallel()
	ends := map[string]func(s *sharingJournal){
		"an orderly stop": func(s *sharingJournal) { require.NoError(s.t, s.Close()) },
		"a pause": func(s *sharingJournal) {
			s.flushByTimer()
			require.Len(s.t, s.List(journal.Filter{}), 1, "no reader sees a shared intent")
			s.clock.WaitForTimers(1)
			s.clock.Advance(200 * time.Millisecond)
			s.clock.WaitForTimers(1)
			require.NoError(s.t, s.Flush(s.t.Context()))
			s.kill()
		},
	}
	for name, end := range ends {
		s := startSharing(t, "")
		s.upload("only")
		end(s)
		require.Empty(t, s.listNotes(), name)
		again := open(t, s.cfg)
		require.Equal(t, map[string]effect.State{"only": effect.Succeeded}, states(again.List(journal.Filter{})), name)
	}
}
