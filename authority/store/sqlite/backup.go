package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"modernc.org/sqlite"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// Backup copies the database at path, as it was at one moment, into a private file. An authority may serve
// it meanwhile, and its writes do not wait. An existing file is replaced only by a complete copy.
func Backup(ctx context.Context, path, file string) error {
	storeDir, err := os.Stat(filepath.Dir(path))
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		return fmt.Errorf("find the embedded store: %w", err)
	}
	if dir, err := os.Stat(filepath.Dir(file)); err == nil && os.SameFile(dir, storeDir) {
		return fmt.Errorf("%s: is in the folder of the store, whose files it could replace; name another folder", file)
	}
	partial, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".partial-")
	if err != nil {
		return err
	}
	defer os.Remove(partial.Name()) // after a failure
	defer partial.Close()
	if err := copyPages(ctx, path, partial.Name()); err != nil {
		return fmt.Errorf("copy %s to %s: %w", path, file, err)
	}
	if err := markAsCopy(ctx, partial.Name()); err != nil {
		return fmt.Errorf("mark %s as a copy: %w", file, err)
	}
	if err := partial.Sync(); err != nil {
		return err
	}
	if err := os.Rename(partial.Name(), file); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(file))
}

// backupSource is a connection of the driver.
type backupSource interface {
	NewBackup(uri string) (*sqlite.Backup, error)
}

// copyPages uses the backup API of SQLite. One step for all pages is one read transaction. With several
// steps, each write of the authority would start the copy again.
func copyPages(ctx context.Context, from, to string) error {
	const allPages = -1
	db, err := sql.Open("sqlite", formatFileURI(from)+"?mode=rw&_pragma=busy_timeout(5000)")
	if err != nil {
		return err
	}
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Raw(func(driverConn any) error {
		backup, err := driverConn.(backupSource).NewBackup(formatFileURI(to))
		if err != nil {
			return err
		}
		_, err = backup.Step(allPages)
		return errors.Join(err, backup.Finish())
	})
}

// markAsCopy puts a copy behind the restore marker. Otherwise its restore would go unnoticed if the authority
// has granted something and died before its next renewal. The marker itself can lag by one renewal.
//
// A copy of a file that was moved to Postgres is an ordinary backup from before the move.
func markAsCopy(ctx context.Context, path string) error {
	db, err := connect(path)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, `UPDATE authority SET renewals = renewals - 2;`+removeMoveMark, movedSchema)
	return errors.Join(err, db.Close()) // that moves the log into the file
}

func formatFileURI(path string) string { return "file:" + (&url.URL{Path: path}).EscapedPath() }
