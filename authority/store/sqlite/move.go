package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/pressly/goose/v3"
	"modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/forgeyard/concurrency/authority/internal/admin/move"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/host/filelock"
)

// movedSchema is the schema version of a file that was moved. Releases that know no move refuse it as too new.
const movedSchema = 999999

// removeMoveMark takes movedSchema.
const removeMoveMark = `DROP TABLE IF EXISTS moved; DELETE FROM goose_db_version WHERE version_id = ?1`

// moveSource is the file of a move.
type moveSource struct {
	lock   *filelock.Lock
	db     *sql.DB // one connection
	marker markerFile

	markerLock *filelock.Lock
}

// OpenMoveSource opens an existing file for authority.MoveStore. It fails with store.ErrLocked when
// another process has it.
func OpenMoveSource(ctx context.Context, path, markerPath string) (move.Source, error) {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("it is not a file")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w. Name the file that store.path has named", move.ErrNoStore, err)
	}
	s := &moveSource{marker: markerFile{path: markerPath}}
	err = s.lockAndConnect(ctx, path)
	if err == nil {
		return s, nil
	}
	s.Close()
	coded, isCoded := errors.AsType[*sqlite.Error](err)
	if errors.Is(err, filelock.ErrHeld) || isCoded && coded.Code()&0xff == lib.SQLITE_BUSY {
		return nil, fmt.Errorf("%w, so records could still change. Stop the authority, and repeat the command", store.ErrLocked)
	}
	return nil, fmt.Errorf("open the file: %w", err)
}

// lockAndConnect also takes the exclusive lock of SQLite, because the lock file misses an authority that
// has the file under another name.
func (s *moveSource) lockAndConnect(ctx context.Context, path string) (err error) {
	if s.lock, err = lockBeside(path); err != nil {
		return err
	}
	if s.db, err = connect(path, "_pragma=locking_mode(EXCLUSIVE)"); err != nil {
		return err
	}
	s.db.SetMaxOpenConns(1)
	_, err = s.db.ExecContext(ctx, `BEGIN EXCLUSIVE; COMMIT`)
	return err
}

// ReadState implements move.Source. It reads only columns that every release has.
func (s *moveSource) ReadState(ctx context.Context) (f move.File, err error) {
	isStore, err := hasTable(ctx, s.db, "authority")
	if err != nil || !isStore {
		return f, err
	}
	var incarnation, renewals int64
	err = s.db.QueryRowContext(ctx, `SELECT id, generation, incarnation, renewals FROM authority`).Scan(&f.Authority, &f.Generation, &incarnation, &renewals)
	if err != nil {
		return f, translateError(err)
	}
	if f.MovedTo, err = readDestination(ctx, s.db); err != nil {
		return f, err
	}
	m, err := s.marker.load()
	f.Marker = move.Marker{
		Path:               s.marker.path,
		Authority:          m.Authority,
		Generation:         m.Generation,
		Replica:            m.Replica,
		Stale:              m.staleFileReason(incarnation, renewals),
		IsOfEarlierRelease: m.Replica == "" && m.WrittenAt.IsZero(),
	}
	return f, err
}

// LockMarker implements move.Source.
func (s *moveSource) LockMarker() (err error) {
	s.markerLock, err = s.marker.lockMarker()
	return err
}

// Migrate implements move.Source. The catalog lists tables in the order of their creation.
func (s *moveSource) Migrate(ctx context.Context) ([]move.Table, error) {
	if err := s.migrateSchema(ctx); err != nil {
		return nil, err
	}
	const query = `SELECT t.name, (SELECT json_group_array(c.name) FROM pragma_table_info(t.name) c) FROM sqlite_schema t
		WHERE t.type = 'table' AND t.name NOT IN ('goose_db_version', 'moved') AND t.name NOT GLOB 'sqlite_*' ORDER BY t.rowid`
	tables, err := queryRows(ctx, s.db, func(r sqlread.Row) (t move.Table, err error) {
		err = r.Decode(&t.Name, &t.Columns)
		return t, err
	}, query)
	for i := 0; err == nil && i < len(tables); i++ {
		err = s.db.QueryRowContext(ctx, `SELECT count(*) FROM `+quoteName(tables[i].Name)).Scan(&tables[i].Rows)
	}
	return tables, err
}

// migrateSchema also migrates a marked file, so that a later release can complete an interrupted move.
func (s *moveSource) migrateSchema(ctx context.Context) error {
	isMarked, err := hasTable(ctx, s.db, "moved")
	if err != nil {
		return err
	}
	if !isMarked {
		_, err := migrate(ctx, s.db)
		return err
	}
	p, err := newMigrator(s.db, goose.WithAllowOutofOrder(true))
	if err == nil {
		_, err = p.Up(ctx)
	}
	return err
}

// ReadRows implements move.Source.
func (s *moveSource) ReadRows(ctx context.Context, t move.Table) move.Rows {
	names := make([]string, len(t.Columns))
	values, targets := make([]any, len(t.Columns)), make([]any, len(t.Columns))
	for i, name := range t.Columns {
		names[i], targets[i] = quoteName(name), &values[i]
	}
	return func(yield func([]any, error) bool) {
		rows, err := s.db.QueryContext(ctx, `SELECT `+strings.Join(names, ", ")+` FROM `+quoteName(t.Name))
		if err != nil {
			yield(nil, err)
			return
		}
		defer rows.Close()
		for rows.Next() {
			err := rows.Scan(targets...)
			if !yield(values, err) || err != nil {
				return
			}
		}
		if err := rows.Err(); err != nil {
			yield(nil, err)
		}
	}
}

// MarkMoved implements move.Source.
func (s *moveSource) MarkMoved(ctx context.Context, d move.Destination) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, removeMoveMark, movedSchema); err != nil { // of an interrupted move to the same database
		return err
	}
	const mark = `CREATE TABLE moved (id TEXT NOT NULL, address TEXT NOT NULL) STRICT;
		INSERT INTO moved VALUES (?1, ?2);
		INSERT INTO goose_db_version (version_id, is_applied) VALUES (?3, 1)`
	if _, err := tx.ExecContext(ctx, mark, d.ID, d.Address, movedSchema); err != nil {
		return err
	}
	return tx.Commit()
}

// Close implements move.Source.
func (s *moveSource) Close() (err error) {
	if s.db != nil {
		err = s.db.Close()
	}
	for _, lock := range []*filelock.Lock{s.markerLock, s.lock} {
		if lock != nil {
			err = errors.Join(err, lock.Close())
		}
	}
	return err
}

// checkNotMoved fails with move.ErrMoved.
func checkNotMoved(ctx context.Context, db *sql.DB) error {
	d, err := readDestination(ctx, db)
	if err != nil || d.ID == "" {
		return err
	}
	return d.Refusal()
}

// readDestination returns the zero value for a file that was not moved.
func readDestination(ctx context.Context, db *sql.DB) (d move.Destination, _ error) {
	isMarked, err := hasTable(ctx, db, "moved")
	if err != nil || !isMarked {
		return d, err
	}
	err = db.QueryRowContext(ctx, `SELECT id, address FROM moved`).Scan(&d.ID, &d.Address)
	return d, err
}

func hasTable(ctx context.Context, db *sql.DB, name string) (has bool, _ error) {
	err := db.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = ?`, name).Scan(&has)
	return has, err
}

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
