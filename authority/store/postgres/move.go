package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/internal/admin/move"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const (
	// moveSettings let one statement copy a large table. The wait for a lock stays bounded.
	moveSettings = `SELECT set_config(name, CASE name WHEN 'lock_timeout' THEN '1min' ELSE '0' END, true) FROM pg_settings
		WHERE name IN ('lock_timeout', 'statement_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout')`

	// columnsQuery lists the tables in the schema of the authority, without those of extensions.
	columnsQuery = `SELECT t.relname, c.attname, format_type(c.atttypid, NULL), c.attnotnull
		FROM pg_class t JOIN pg_attribute c ON c.attrelid = t.oid AND c.attnum > 0 AND NOT c.attisdropped
		WHERE t.relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = current_schema())
		  AND t.relkind IN ('r', 'p') AND t.relname <> 'goose_db_version'
		  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = t.oid AND deptype = 'e')
		ORDER BY t.relname, c.attnum`

	// A move leaves its id as the comment of the table authority. That is never pruned, and pg_dump keeps it.
	moveStateQuery = `SELECT id, generation, coalesce(obj_description('authority'::regclass, 'pg_class'), '') FROM authority`

	// retireReplicas dates the rows back, so that the first start sees no live replica and raises the generation.
	retireReplicas = `UPDATE incarnation SET renewed_at = now() - interval '1 hour', knows_sites = true, membership = 'retired'`
)

// minRowsToAnalyze keeps the planner from learning that a table is tiny, just before it grows.
const minRowsToAnalyze = 1000

// moveTarget is the database of a move.
type moveTarget struct {
	cfg      Config
	conn     *pgx.Conn // always in a transaction
	columns  []move.Column
	marker   restorecheck.Record // set by Finish
	progress io.Writer
}

// OpenMoveTarget connects to the database of authority.MoveStore. It needs no schema yet.
func OpenMoveTarget(ctx context.Context, cfg Config) (move.Target, error) {
	pc, err := newPoolConfig(cfg)
	if err != nil {
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, pc.ConnConfig)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	t := &moveTarget{progress: io.Discard, cfg: cfg, conn: conn}
	if err := t.exec(ctx, beginReadCommitted, moveSettings); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (t *moveTarget) exec(ctx context.Context, statements ...string) error {
	_, err := t.conn.Exec(ctx, strings.Join(statements, ";"))
	return translateError(err)
}

func (t *moveTarget) readColumns(ctx context.Context) ([]move.Column, error) {
	rows, _ := t.conn.Query(ctx, columnsQuery) // its error is that of the rows
	columns, err := pgx.CollectRows(rows, pgx.RowToStructByPos[move.Column])
	return columns, translateError(err)
}

// ReadState implements move.Target. It waits for another move that has locked the tables.
func (t *moveTarget) ReadState(ctx context.Context) (move.Database, error) {
	c := t.conn.Config()
	db := move.Database{Address: fmt.Sprintf("%s on %s:%d", c.Database, c.Host, c.Port)}
	columns, err := t.readColumns(ctx)
	if err != nil || len(columns) == 0 {
		return db, err
	}
	hasSchema := slices.ContainsFunc(columns, func(c move.Column) bool { return c.Table == "authority" && c.Name == "generation" })
	if !hasSchema {
		db.OtherTable = columns[0].Table
		return db, nil
	}
	err = t.conn.QueryRow(ctx, moveStateQuery).Scan(&db.Authority, &db.Generation, &db.MoveID)
	if errors.Is(err, pgx.ErrNoRows) { // Migrate was interrupted
		return db, nil
	}
	return db, translateError(err)
}

// SetProgress makes Begin print who blocks the migrations.
func (t *moveTarget) SetProgress(w io.Writer) { t.progress = w }

// Begin implements move.Target.
func (t *moveTarget) Begin(ctx context.Context) (_ []move.Column, err error) {
	if err := t.exec(ctx, `ROLLBACK`); err != nil { // the migrations would wait for this transaction
		return nil, err
	}
	if err := MigrateWithProgress(ctx, t.cfg.URL, t.progress); err != nil {
		return nil, err
	}
	if err := t.exec(ctx, beginReadCommitted, moveSettings); err != nil {
		return nil, err
	}
	if t.columns, err = t.readColumns(ctx); err != nil {
		return nil, err
	}
	return t.columns, t.exec(ctx, `LOCK TABLE `+strings.Join(t.quotedTables(), ", "))
}

func (t *moveTarget) quotedTables() []string {
	var tables []string
	for _, c := range t.columns {
		tables = append(tables, pgx.Identifier{c.Table}.Sanitize())
	}
	return slices.Compact(tables)
}

// Clear implements move.Target. The migrations make rows only in tables with the key "one". TRUNCATE
// also frees the space of an interrupted copy.
func (t *moveTarget) Clear(ctx context.Context) error {
	for _, table := range t.quotedTables() {
		var hasRecords bool
		err := t.conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+table+` r WHERE to_jsonb(r.*) -> 'one' IS NULL)`).Scan(&hasRecords)
		if err != nil {
			return translateError(err)
		}
		if hasRecords {
			return fmt.Errorf("%w: the table %s has rows. Create an empty database, and name it in store.url", move.ErrNotEmpty, table)
		}
	}
	return t.exec(ctx, `TRUNCATE `+strings.Join(t.quotedTables(), ", "))
}

// CopyRows implements move.Target. It turns the triggers off, because what they derive is copied too.
// Foreign keys are still checked.
func (t *moveTarget) CopyRows(ctx context.Context, columns []move.Column, rows move.Rows) error {
	table := pgx.Identifier{columns[0].Table}
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	if err := t.exec(ctx, `ALTER TABLE `+table.Sanitize()+` DISABLE TRIGGER USER`); err != nil {
		return err
	}
	next, stop := iter.Pull2(rows)
	defer stop()
	copied, err := t.conn.CopyFrom(ctx, table, names, pgx.CopyFromFunc(func() ([]any, error) {
		row, err, _ := next() // a nil row ends the copy
		return row, err
	}))
	if err != nil {
		return err
	}
	after := []string{`ALTER TABLE ` + table.Sanitize() + ` ENABLE TRIGGER USER`}
	if copied >= minRowsToAnalyze {
		after = append(after, `ANALYZE `+table.Sanitize())
	}
	return t.exec(ctx, after...)
}

// Finish implements move.Target.
func (t *moveTarget) Finish(ctx context.Context, moveID string, g epoch.Generation) error {
	comment, err := t.conn.PgConn().EscapeString(moveID)
	if err != nil {
		return err
	}
	r := &t.marker
	p := &pgx.Batch{}
	p.Queue(`UPDATE authority SET (generation, system_id, timeline) = ($1, `+identityColumns+`)`, int32(g))
	p.Queue(`UPDATE authority SET unsure_at = $1`, time.Time{}) // the later of it and cut_at is the history token, which must stay
	p.Queue(`COMMENT ON TABLE authority IS '` + comment + `'`)
	p.Queue(advanceAuditSequence)
	p.Queue(`INSERT INTO incarnation (id, renewed_at, knows_sites) VALUES ($1, now(), true)`, moveID)
	p.Queue(retireReplicas)
	p.Queue(`SELECT a.id, i.id, i.commits, a.generation, i.renewed_at, a.longest FROM authority a, incarnation i WHERE i.id = $1`, moveID).
		QueryRow(func(row pgx.Row) error {
			return decoder{row}.Decode(&r.Authority, &r.Replica, &r.Commits, &r.Generation, &r.At, &r.Longest)
		})
	return translateError(t.conn.SendBatch(ctx, p).Close())
}

// WriteMarker implements move.Target.
func (t *moveTarget) WriteMarker() error {
	replica := replicaState{path: t.cfg.MarkerPath}
	return replica.recordRegistration(t.marker)
}

// Commit implements move.Target.
func (t *moveTarget) Commit(ctx context.Context) error {
	if _, err := t.conn.Exec(ctx, `COMMIT`); err != nil {
		return translateCommitError(err)
	}
	return nil
}

// Close implements move.Target.
func (t *moveTarget) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return t.conn.Close(ctx)
}

// Logical replication copies rows but no sequences (PostgreSQL manual, "Logical Replication,
// Restrictions"), so on the new server they start at 1 again. These statements repair that.
const (
	// advanceSequence moves the sequence id up to highest if it is behind. It does nothing for a role
	// that may not: to insert rows needs no right on the sequence.
	advanceSequence = `SELECT CASE WHEN NOT (has_sequence_privilege(id, 'UPDATE') AND has_sequence_privilege(id, 'SELECT, USAGE')) THEN NULL
		WHEN coalesce(pg_sequence_last_value(id), 0) < highest THEN setval(id, greatest(highest, nextval(id))) END FROM `

	// The chain may cover lines that were pruned since.
	advanceAuditSequence = advanceSequence + `(SELECT pg_get_serial_sequence('audit', 'seq')::regclass,
		greatest((SELECT max(seq) FROM audit), (SELECT through FROM audit_link ORDER BY number DESC LIMIT 1))) AS t(id, highest)`
	advanceMigrationSequence = advanceSequence + `(SELECT pg_get_serial_sequence('goose_db_version', 'id')::regclass,
		(SELECT max(id) FROM goose_db_version)) AS t(id, highest)`
)
