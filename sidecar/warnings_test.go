package sidecar

import (
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func TestTheStatusWarnsOfAFullDisk(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{
		Path:  filepath.Join(dir, "journal.db"),
		Clock: clock.System(),
		Log:   zap.NewNop(),
		Commit: func(commit func() error) error {
			if full.Load() {
				return syscall.ENOSPC
			}
			return commit()
		},
	})
	require.NoError(t, err)
	defer j.Close()
	s := &Sidecar{cfg: Config{DataDir: dir}, journal: j, entrance: drain.NewEntrance(clock.System())}
	require.Empty(t, s.formatWarnings())
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	full.Store(true)
	require.ErrorIs(t, j.Begin(t.Context(), effect.Effect{ID: "01", Lease: "L", Scope: prod, Epoch: 7, StartedAt: time.Unix(1, 0)}), journal.ErrFull)
	require.Equal(t, "the disk of "+dir+" is full: every change is refused until there is space", s.formatWarnings())
	s.watchdogCheck.warning.Store("if this sidecar is frozen, its requests can outlive their lease")
	require.Contains(t, s.formatWarnings(), "until there is space; if this sidecar is frozen")
	full.Store(false)
	require.NoError(t, j.Flush(t.Context()))
	require.Equal(t, "if this sidecar is frozen, its requests can outlive their lease", s.formatWarnings())
}
