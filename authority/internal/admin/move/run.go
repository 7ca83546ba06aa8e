package move

import (
	"context"
	"fmt"
	"io"
	"iter"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Rows yields the values of each row. It ends after an error, and may reuse the slice.
type Rows = iter.Seq2[[]any, error]

// Source is an embedded store that no other process has open.
type Source interface {
	// ReadState reads the file and its restore marker, and changes neither.
	ReadState(context.Context) (File, error)
	// LockMarker keeps every authority from the restore marker until Close. It fails with store.ErrLocked.
	LockMarker() error
	// Migrate brings the schema up to date. It returns the tables, each after those that it refers to.
	Migrate(context.Context) ([]Table, error)
	ReadRows(context.Context, Table) Rows
	// MarkMoved makes every release refuse the file. The mark is on disk when it returns.
	MarkMoved(context.Context, Destination) error
	Close() error
}

// Target is a Postgres database. Begin starts one transaction, which Close rolls back unless it was committed.
type Target interface {
	ReadState(context.Context) (Database, error)
	// SetProgress names where Begin says who blocks its migrations.
	SetProgress(io.Writer)
	// Begin migrates the schema, locks all tables, and returns their columns.
	Begin(context.Context) ([]Column, error)
	// Clear deletes the rows that the migrations have made. It fails with ErrNotEmpty if there are others.
	Clear(context.Context) error
	// CopyRows fills the table that the columns belong to.
	CopyRows(context.Context, []Column, Rows) error
	// Finish makes the rows look as if a replica with the id of the move had stopped cleanly in this generation.
	Finish(ctx context.Context, moveID string, g epoch.Generation) error
	// WriteMarker replaces the restore marker by the one of that replica.
	WriteMarker() error
	Commit(context.Context) error
	Close() error
}

// Run moves the records of from to an empty database, and prints its progress. It does nothing if they
// are there already. awaitRenewals returns when an authority that runs would have written its marker again.
func Run(ctx context.Context, from Source, to Target, awaitRenewals func(context.Context) error, out io.Writer) error {
	file, db, err := readStates(ctx, from, to)
	if err != nil {
		return err
	}
	if isComplete(file, db) {
		fmt.Fprintf(out, "already moved to %s; nothing was changed\n", db.Address)
		return nil
	}
	if err := checkMove(file, db); err != nil {
		return err
	}
	// The file may be a copy of one that serves. prepareStores checks the marker again.
	if err := from.LockMarker(); err != nil {
		return err
	}
	if file.Marker.IsOfEarlierRelease {
		if err := awaitRenewals(ctx); err != nil {
			return err
		}
	}
	to.SetProgress(out)
	copies, moveID, err := prepareStores(ctx, from, to)
	if err != nil {
		return err
	}
	p := newProgress(out, copies)
	for _, c := range copies {
		if err := copyTable(ctx, from, to, c, p); err != nil {
			return fmt.Errorf("copy the table %s: %w. Nothing was moved; repeat the command when the cause is gone", c.from.Name, err)
		}
	}
	if err := switchStores(ctx, from, to, Destination{ID: moveID, Address: db.Address}); err != nil {
		return err
	}
	p.printEscapes()
	fmt.Fprintf(out, "moved %d rows to %s; the file no longer serves. Start the authority\n", p.copied, db.Address)
	return nil
}

func readStates(ctx context.Context, from Source, to Target) (File, Database, error) {
	file, err := from.ReadState(ctx)
	if err != nil {
		return File{}, Database{}, fmt.Errorf("read the file: %w", err)
	}
	db, err := to.ReadState(ctx)
	if err != nil {
		return File{}, Database{}, fmt.Errorf("read the database: %w", err)
	}
	return file, db, nil
}

// prepareStores migrates both stores, and locks the database. It returns the work, and the id of the move.
func prepareStores(ctx context.Context, from Source, to Target) (_ []tableCopy, moveID string, _ error) {
	tables, err := from.Migrate(ctx)
	if err != nil {
		return nil, "", fmt.Errorf("migrate the file: %w", err)
	}
	columns, err := to.Begin(ctx)
	if err != nil {
		return nil, "", fmt.Errorf("prepare the database: %w", err)
	}
	// A replica may have registered before the lock.
	file, db, err := readStates(ctx, from, to)
	if err != nil {
		return nil, "", err
	}
	if err := checkMove(file, db); err != nil {
		return nil, "", err
	}
	copies, err := planCopies(tables, columns)
	if err != nil {
		return nil, "", err
	}
	return copies, db.Authority, to.Clear(ctx)
}

func copyTable(ctx context.Context, from Source, to Target, c tableCopy, p *progress) error {
	converted := func(yield func([]any, error) bool) {
		for row, err := range from.ReadRows(ctx, c.from) {
			if err == nil {
				err = convertRow(c.to, row, p)
			}
			if !yield(row, err) || err != nil {
				return
			}
			p.countRow(c.to[0].Table)
		}
	}
	return to.CopyRows(ctx, c.to, converted)
}

// convertRow replaces the values of a row by those for Postgres.
func convertRow(columns []Column, row []any, p *progress) error {
	for i, c := range columns {
		value, err := convertValue(c, row[i])
		if err != nil {
			return fmt.Errorf("column %s: %w", c.Name, err)
		}
		var isEscaped bool
		row[i], isEscaped = escapeValue(value)
		if isEscaped {
			p.countEscape(c)
		}
	}
	return nil
}

// switchStores retires the file before Postgres can serve.
func switchStores(ctx context.Context, from Source, to Target, d Destination) error {
	// Data 0.3: if the file is a copy, an authority of that release may have served from the original meanwhile.
	file, err := from.ReadState(ctx)
	if err != nil {
		return fmt.Errorf("read the file: %w", err)
	}
	if err := checkMarker(file); err != nil {
		return err
	}
	// An interrupted start leaves the marker ahead of the file.
	err = to.Finish(ctx, d.ID, max(file.Generation, file.Marker.Generation))
	if err == nil {
		err = from.MarkMoved(ctx, d)
	}
	if err == nil {
		err = to.WriteMarker()
	}
	if err == nil {
		err = to.Commit(ctx)
	}
	if err != nil {
		return fmt.Errorf("complete the move: %w. It may be that neither store serves now; repeat the command with the same database", err)
	}
	return nil
}
