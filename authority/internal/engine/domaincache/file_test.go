package domaincache_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func savedFile(t *testing.T) (domaincache.File, domain.State) {
	t.Helper()
	f := domaincache.File{Path: filepath.Join(t.TempDir(), "memory", "outside.sites"), Authority: "A"}
	empty, err := f.Load()
	require.NoError(t, err)
	require.Zero(t, empty)
	s := domain.State{Site: "east", Serial: 7, Rows: []domain.Row{{Pattern: domain.Rest, Site: "west", Generation: 3}}}
	require.NoError(t, f.Save(s))
	return f, s
}

func TestAFileRemembersForOneAuthorityOnly(t *testing.T) {
	t.Parallel()
	f, saved := savedFile(t)
	got, err := f.Load()
	require.NoError(t, err)
	require.Equal(t, saved, got)

	f.Authority = "B"
	got, err = f.Load()
	require.NoError(t, err)
	require.Zero(t, got)
}

func TestAFileThatMissesAChangeIsRemoved(t *testing.T) {
	t.Parallel()
	f, s := savedFile(t)
	s.DataLossAt = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC) // JSON has no form for it
	require.ErrorContains(t, f.Save(s), f.Path)
	require.NoFileExists(t, f.Path)
}

func TestADamagedFileIsReported(t *testing.T) {
	t.Parallel()
	f, _ := savedFile(t)
	require.NoError(t, os.Truncate(f.Path, 40))
	got, err := f.Load()
	require.ErrorContains(t, err, f.Path)
	require.Zero(t, got)
}
