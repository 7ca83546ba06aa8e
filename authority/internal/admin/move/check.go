package move

import (
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// The reasons to refuse a move. None of them changes a record.
var (
	ErrNoStore       = errors.New("no embedded store to move")
	ErrMoved         = errors.New("the embedded store was moved to Postgres")
	ErrStale         = errors.New("the restore marker file does not match the embedded store")
	ErrNotEmpty      = errors.New("the database holds other data")
	ErrSchemasDiffer = errors.New("the schemas of the two stores differ")
)

// Destination is the database that a file was moved to.
type Destination struct {
	// ID is the authority id that the database had while it was empty. It is random, so it also
	// names the move.
	ID      string
	Address string // for operators; it has no secret
}

// Refusal returns the error of a file that was moved to d.
func (d Destination) Refusal() error {
	return fmt.Errorf("%w: its records are in the database %s. Set store.kind to postgres and store.url to that database. "+
		"If the move was interrupted, repeat `forgeyard-authority migrate --from`. "+
		"If that database is lost, see \"Go back\" in docs/operate/backup.md", ErrMoved, d.Address)
}

// File is the state of an embedded store.
type File struct {
	Authority  string
	Generation epoch.Generation // 0: it has never served
	MovedTo    Destination      // zero: it was not moved
	Marker     Marker
}

// Marker is what the restore marker says about a file.
type Marker struct {
	Path       string
	Authority  string // empty: the marker is lost
	Generation epoch.Generation
	Replica    string // empty unless the marker was written for Postgres
	Stale      string // what shows that the file is older than a marker of the embedded store

	IsOfEarlierRelease bool // its writer may hold no lock on it
}

// Database is the state of a Postgres database.
type Database struct {
	Address    string
	Authority  string           // empty: it has no schema yet
	Generation epoch.Generation // 0: no authority has used it
	MoveID     string           // Destination.ID of the move that has filled it
	OtherTable string           // a table in a database without the schema
}

// isComplete reports whether the records of f are in db.
func isComplete(f File, db Database) bool {
	return f.MovedTo.ID != "" && f.MovedTo.ID == db.MoveID && f.Authority == db.Authority
}

// checkMove rejects a move that could lose records, or leave two stores that serve.
func checkMove(f File, db Database) error {
	const useEmpty = "Create an empty database, and name it in store.url"
	switch {
	case f.Generation == 0:
		return fmt.Errorf("%w: no authority has served from this file. Name the file that store.path has named", ErrNoStore)
	case f.MovedTo.ID != "" && f.MovedTo.ID != db.Authority:
		return fmt.Errorf("%s is another database, or was replaced since: %w", db.Address, f.MovedTo.Refusal())
	case db.Generation != 0:
		return fmt.Errorf("%w: authority %s has used %s, and a move would replace its records. %s", ErrNotEmpty, db.Authority, db.Address, useEmpty)
	case db.OtherTable != "":
		return fmt.Errorf("%w: %s has the table %s. %s", ErrNotEmpty, db.Address, db.OtherTable, useEmpty)
	}
	return checkMarker(f)
}

// checkMarker rejects a file that may lack leases or epochs that the authority has issued.
func checkMarker(f File) error {
	const serveOnce = "start the authority once on this file, which handles it as a restore. Then stop it and repeat the move"
	m := f.Marker
	switch {
	case m.Authority == "":
		return fmt.Errorf("%w: %s, and a move could repeat fencing tokens. Keep store.memory_path as it was. If the marker is lost, %s", ErrStale, m.Stale, serveOnce)
	case m.Authority != f.Authority:
		return fmt.Errorf("%w: %s is of authority %s, and the file of authority %s. Correct --from or store.memory_path", ErrStale, m.Path, m.Authority, f.Authority)
	case m.Replica != "" && m.Replica == f.MovedTo.ID: // this move has written it, and no replica has started since
		return nil
	case m.Replica != "":
		return fmt.Errorf("%w: %s shows that the authority has gone on with Postgres, so the file is out of date. "+
			"Use that database, or a backup of it. If both are lost, see \"Go back\" in docs/operate/backup.md", ErrStale, m.Path)
	case m.Stale != "":
		return fmt.Errorf("%w: %s, so the file is an older copy, and a move could repeat fencing tokens. "+
			"Stop the authority, and name the file that it has served from. If that is lost, %s", ErrStale, m.Stale, serveOnce)
	}
	return nil
}
