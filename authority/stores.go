package authority

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/notify"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// openStore opens the configured store. Postgres must have been migrated; the
// embedded one migrates itself.
func openStore(ctx context.Context, cfg Config, clk clock.Clock) (store.Store, error) {
	// As the rules count it: a small step back of the clock expires nobody.
	maxTTL := cfg.Timing.MaxTTL + cfg.Timing.LockDelay
	if cfg.Store.Kind == StorePostgres {
		return postgres.Open(ctx, postgres.Config{
			URL: cfg.Store.URL, MaxConns: cfg.Store.MaxConns, MaxTTL: maxTTL, MemoryPath: cfg.Store.restoreMarkerPath(),
		})
	}
	return sqlite.Open(ctx, sqlite.Config{
		Path: cfg.Store.Path, MemoryPath: cfg.Store.MemoryPath, Clock: clk, MaxTTL: maxTTL,
	})
}

// restoreMarkerPath names the restore marker. On Postgres it has a default where systemd or the
// image names a folder for the service; empty: there is none.
func (s StoreConfig) restoreMarkerPath() string {
	if s.MemoryPath != "" || s.Kind != StorePostgres {
		return s.MemoryPath
	}
	folder, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if folder == "" {
		return ""
	}
	return filepath.Join(folder, "memory", "postgres.json")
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
	s, err := openStore(ctx, cfg, clock.System())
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

// readReceiptKey reads 64 hexadecimal digits.
func readReceiptKey(path string) (epoch.ReceiptKey, error) {
	text, err := conffile.ReadSecret(path)
	if err != nil {
		return epoch.ReceiptKey{}, fmt.Errorf("read receipt key: %w", err)
	}
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(epoch.ReceiptKey{}) {
		return epoch.ReceiptKey{}, fmt.Errorf("read receipt key %s: must be 64 hexadecimal digits", path)
	}
	return epoch.ReceiptKey(raw), nil
}
