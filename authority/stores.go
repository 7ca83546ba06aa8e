package authority

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/notify"
	"github.com/forgeyard/concurrency/authority/internal/setup"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock"
)

// checkedStore is a store that can tell whether it is the one that its restore marker is about.
type checkedStore interface {
	store.Store
	CheckAuthority(context.Context) error
	IsUnused(context.Context) (bool, error)
}

// openStore opens the configured store. It refuses one that is empty or another authority's,
// unless there is no restore marker.
func openStore(ctx context.Context, cfg Config, clk clock.Clock) (store.Store, error) {
	s, err := openUncheckedStore(ctx, cfg, clk)
	if err != nil {
		return nil, err
	}
	if err := s.CheckAuthority(ctx); err != nil {
		s.Close()
		return nil, cfg.Store.suggestMove(err)
	}
	return s, nil
}

// openUncheckedStore opens the configured store. Postgres must have been migrated; the
// embedded one migrates itself.
func openUncheckedStore(ctx context.Context, cfg Config, clk clock.Clock) (checkedStore, error) {
	// As the rules count it: a small step back of the clock expires nobody.
	maxTTL := cfg.Timing.MaxTTL + cfg.Timing.LockDelay
	if cfg.Store.Kind == StorePostgres {
		return postgres.Open(ctx, postgres.Config{
			URL: cfg.Store.URL, MaxConns: cfg.Store.MaxConns, MaxTTL: maxTTL, MemoryPath: cfg.Store.restoreMarkerPath(),
		})
	}
	return sqlite.Open(ctx, sqlite.Config{
		Path: cfg.Store.Path, MemoryPath: cfg.Store.restoreMarkerPath(), Clock: clk, MaxTTL: maxTTL,
	})
}

// restoreMarkerPath names the restore marker; empty: there is none. The usual name differs by the kind
// of store. A replica whose kind has changed keeps its marker, or it would take an empty store for its first.
func (s StoreConfig) restoreMarkerPath() string {
	path := s.configuredMarkerPath()
	usualNames := []string{setup.SQLiteMarkerFile, setup.PostgresMarkerFile}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || !slices.Contains(usualNames, filepath.Base(path)) {
		return path
	}
	for _, name := range usualNames {
		former := filepath.Join(filepath.Dir(path), name)
		if _, err := os.Stat(former); err == nil {
			return former
		}
	}
	return path
}

// configuredMarkerPath has a default on Postgres, where systemd or the image names a folder for the service.
func (s StoreConfig) configuredMarkerPath() string {
	if s.MemoryPath != "" || s.Kind != StorePostgres {
		return s.MemoryPath
	}
	folder, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if folder == "" {
		return ""
	}
	return filepath.Join(folder, "memory", setup.PostgresMarkerFile)
}

// replicaNoticesFor returns the channel between the replicas of a store, or nil if there can be
// only one replica.
func replicaNoticesFor(cfg StoreConfig, s store.Store) notify.Notices {
	if pg, ok := s.(*postgres.Store); ok {
		return pg.Notices(cfg.ListenURL)
	}
	return nil
}

// Migrate brings the schema of the configured store up to this program.
func Migrate(ctx context.Context, cfg Config) error {
	if cfg.Store.Kind == StorePostgres {
		return postgres.Migrate(ctx, cfg.Store.URL)
	}
	s, err := openUncheckedStore(ctx, cfg, clock.System())
	if err != nil {
		return err
	}
	return s.Close()
}

// checkTimeout bounds CheckStore.
const checkTimeout = 5 * time.Second

// CheckStore asks a Postgres whether the authority can work with it, and changes nothing. It
// returns store.ErrUnavailable when the database does not answer now.
func CheckStore(ctx context.Context, cfg Config) error {
	if cfg.Store.Kind != StorePostgres {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return postgres.Check(ctx, cfg.Store.URL)
}
