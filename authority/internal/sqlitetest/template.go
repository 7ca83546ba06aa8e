package sqlitetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock"
)

var template = sync.OnceValues(buildTemplate)

// Open is sqlite.Open. A file that does not exist yet begins as a copy of a migrated one.
func Open(ctx context.Context, cfg sqlite.Config) (*sqlite.Store, error) {
	if _, err := os.Stat(cfg.Path); errors.Is(err, fs.ErrNotExist) {
		if err := copyTemplate(cfg); err != nil {
			return nil, fmt.Errorf("copy the template of a store: %w", err)
		}
	}
	return sqlite.Open(ctx, cfg)
}

// copyTemplate also makes the folder of the restore marker, as a first start does.
func copyTemplate(cfg sqlite.Config) error {
	content, err := template()
	if err != nil {
		return err
	}
	for _, file := range []string{cfg.Path, cfg.MarkerPath} {
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return err
		}
	}
	return os.WriteFile(cfg.Path, content, 0o600)
}

func buildTemplate() ([]byte, error) {
	dir, err := os.MkdirTemp("", "forgeyard-sqlite-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "store", "authority.db")
	s, err := sqlite.Open(context.Background(), sqlite.Config{
		Path:       path,
		MarkerPath: filepath.Join(dir, "marker", "marker.json"),
		Clock:      clock.System(),
		MaxTTL:     time.Hour,
	})
	if err != nil {
		return nil, err
	}
	if err := s.Close(); err != nil {
		return nil, err
	}
	if err := deleteAuthority(path); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// deleteAuthority lets each copy of the file get an authority id of its own.
func deleteAuthority(path string) error {
	db, err := sql.Open("sqlite", path)
	if err != nil {
		return err
	}
	_, err = db.Exec(`DELETE FROM authority`)
	return errors.Join(err, db.Close())
}
