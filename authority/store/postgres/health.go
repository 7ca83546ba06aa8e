package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/scope"
)

func (s *Store) Survey(ctx context.Context, limit int) (store.Survey, error) {
	var v store.Survey
	err := s.views.inSnapshot(ctx, func(tx pgx.Tx) error {
		err := decoder{tx.QueryRow(ctx, `SELECT generation, nullif(cut_at, 'epoch'), clock_timestamp() FROM authority`)}.Decode(&v.Generation, &v.DataLossAt, &v.Now)
		if err == nil {
			err = allocateSurvey(ctx, tx, &v, limit)
		}
		r := &snapshotReader{ctx: ctx, tx: tx, err: translateError(err)}
		r.appendRows(&v.Leases, sqlread.NewLeaseScanner(), `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.state <> 'ended' LIMIT $1`, limit)
		r.appendRows(&v.Unsettled, sqlread.ScanLease, `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.unsettled LIMIT $1`, limit)
		// The inner LIMIT keeps the planner from joining the whole table of effects.
		r.appendRows(&v.Calls, sqlread.ScanEvidence, `SELECT `+sqlread.EffectColumns+` FROM lease l,
			LATERAL (SELECT * FROM effect WHERE lease = l.id AND certainty < 2 LIMIT $1) e WHERE l.unsettled LIMIT $1`, limit)
		r.appendRows(&v.Waiters, sqlread.ScanWaiter, `SELECT w.body FROM waiter w WHERE w.state = 'waiting' ORDER BY w.order_at, w.id LIMIT $1`, limit)
		r.appendRows(&v.Reservations, sqlread.ScanReservation, `SELECT `+sqlread.ReservationColumns+` FROM reservation r WHERE r.state IN ('pending', 'active') LIMIT $1`, limit)
		r.appendRows(&v.Sessions, sqlread.NewSessionScanner(), `SELECT `+sqlread.SessionColumns+` FROM session s WHERE s.ended = '' LIMIT $1`, limit)
		r.appendRows(&v.Sessions, sqlread.ScanSession, namedSessions, v.MissingSessions())
		v.Nodes = slices.Grow(v.Nodes, len(v.Sessions))
		r.appendRows(&v.Nodes, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n WHERE n.name = ANY($1::text[])`, v.NodeKeys())
		r.appendRows(&v.Scopes, sqlread.ScanRecord, `SELECT `+sqlread.RecordColumns+` FROM scope WHERE state <> 'open' LIMIT $1`, limit)
		missing := v.MissingScopes()
		v.Scopes = slices.Grow(v.Scopes, len(missing))
		for page := range slices.Chunk(missing, scopesPerQuery) {
			r.appendRows(&v.Scopes, sqlread.NewRecordScanner(), `SELECT `+sqlread.RecordColumns+` FROM scope WHERE id = ANY($1::bytea[])`, columnArray(page, scopeKey))
		}
		return r.err
	})
	return v, err
}

// scopesPerQuery keeps the driver's buffer for the arguments small.
const scopesPerQuery = 1000

// allocateSurvey makes the long lists in their final size. A list that grows row by row allocates five
// times as much, and the garbage collections that follow delay the heartbeats of a large fleet.
func allocateSurvey(ctx context.Context, tx pgx.Tx, v *store.Survey, limit int) error {
	var leases, waiters, sessions int
	err := tx.QueryRow(ctx, `SELECT (SELECT count(*) FROM (SELECT FROM lease WHERE state <> 'ended' LIMIT $1) l),
		(SELECT count(*) FROM (SELECT FROM waiter WHERE state = 'waiting' LIMIT $1) w),
		(SELECT count(*) FROM (SELECT FROM session WHERE ended = '' LIMIT $1) s)`, limit).Scan(&leases, &waiters, &sessions)
	v.Leases = slices.Grow(v.Leases, leases)
	v.Waiters = slices.Grow(v.Waiters, waiters)
	v.Sessions = slices.Grow(v.Sessions, sessions)
	return err
}

// snapshotReader runs the queries of one snapshot until the first one fails.
type snapshotReader struct {
	ctx context.Context
	tx  pgx.Tx
	err error
}

// appendRows appends the rows of a query to a list.
func (r *snapshotReader) appendRows[T any](list *[]T, scan sqlread.ScanFunc[T], query string, args ...any) {
	if r.err != nil {
		return
	}
	rows, err := r.tx.Query(r.ctx, query, args...)
	*list, r.err = appendRows(*list, rows, err, scan)
}

func (s *Store) Epochs(ctx context.Context, after scope.ID, limit int) ([]store.Epochs, error) {
	return queryRows(ctx, s.pool, sqlread.ScanEpochs, `SELECT c.name, c.epoch, coalesce((SELECT l.epoch FROM lease l WHERE l.scope_id = c.id ORDER BY l.epoch DESC LIMIT 1), 0)
		FROM scope c WHERE c.id > $1 ORDER BY c.id LIMIT $2`, after[:], limit)
}

func (s *Store) Replicas(ctx context.Context, live time.Duration) (store.Replicas, error) {
	var out store.Replicas
	var err error
	if out.KnownSchema, err = newestSchema(); err != nil {
		return out, err
	}
	out.Live, err = queryRows(ctx, s.pool, sqlread.ScanReplica, `SELECT i.id, i.renewed_at, coalesce(n.note, '') FROM incarnation i LEFT JOIN replica_note n ON n.incarnation = i.id
		WHERE i.renewed_at BETWEEN clock_timestamp() - $1::interval AND clock_timestamp() + $1::interval ORDER BY i.id`, live)
	if err != nil {
		return out, err
	}
	err = s.pool.QueryRow(ctx, `SELECT (`+schemaQuery+`), clock_timestamp()`).Scan(&out.Schema, &out.Now)
	out.Now = out.Now.UTC()
	return out, translateError(err)
}

// PutNote implements store.Health. A note is a hint, so its commit waits for no disk and no standby.
func (s *Store) PutNote(ctx context.Context, incarnation, note string) error {
	p := &pgx.Batch{}
	p.Queue(`SELECT set_config('synchronous_commit', 'off', true)`) // the pipeline is one transaction
	p.Queue(`INSERT INTO replica_note (incarnation, note) VALUES ($1, $2) ON CONFLICT (incarnation) DO UPDATE SET note = excluded.note
		WHERE replica_note.note <> excluded.note`, incarnation, note)
	p.Queue(`DELETE FROM replica_note WHERE incarnation IN (
		SELECT n.incarnation FROM replica_note n WHERE n.incarnation NOT IN (SELECT id FROM incarnation) FOR UPDATE SKIP LOCKED)`)
	return translateError(s.pool.SendBatch(ctx, p).Close())
}

// ProbeKeys implements store.Health. The DELETE matches no row, and takes the same lock on the
// table as every write (Postgres manual, "Table-Level Locks").
func (s *Store) ProbeKeys(ctx context.Context) error {
	_, err := s.pool.Exec(ctx, `DELETE FROM idempotency WHERE id = ''::bytea`)
	return translateError(err)
}

// Database implements store.Health. It needs no privileges: every role sees the existence of a
// session, its database, its user, its application and its transaction ids, but not the start
// of its transaction (Postgres manual, "Viewing Statistics", and pg_stat_get_activity).
func (s *Store) Database(ctx context.Context) (store.Database, error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return store.Database{}, translateError(err)
	}
	defer conn.Release()
	d := store.Database{Pooled: !isDirect(conn.Conn())}
	// A standby's sender has no database. A logical subscriber's has one.
	err = conn.QueryRow(ctx, `SELECT split_part(current_setting('server_version'), ' ', 1),
		(SELECT json_object_agg(n, current_setting(n)) FROM unnest($1::text[]) n),
		(SELECT count(*) FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid)
		  WHERE a.datid IS NULL AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')),
		ARRAY(SELECT c.relname::text FROM pg_class c, pg_options_to_table(c.reloptions) o
		  WHERE c.relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'incarnation'::regclass)
		    AND CASE WHEN o.option_name = 'autovacuum_enabled' THEN NOT o.option_value::boolean END ORDER BY 1),
		EXISTS (SELECT FROM pg_roles WHERE rolname IN ('rds_superuser', 'cloudsqlsuperuser', 'azure_pg_admin'))`,
		[]string{"fsync", "full_page_writes", "synchronous_commit", "synchronous_standby_names", "autovacuum", "track_counts"},
	).Scan(&d.Version, &d.Settings, &d.Standbys, &d.Unvacuumed, &d.Managed)
	if err != nil {
		return d, translateError(err)
	}
	// Workers of autovacuum have no user, and hold nothing back.
	rows, err := conn.Query(ctx, `SELECT pid, coalesce(backend_xid, backend_xmin)::text, coalesce(clock_timestamp() - xact_start, interval '0')
		FROM pg_stat_activity WHERE datname = current_database() AND usesysid IS NOT NULL AND pid <> pg_backend_pid()
		 AND coalesce(backend_xid, backend_xmin) IS NOT NULL ORDER BY pid`)
	d.Transactions, err = collectRows(rows, err, func(r sqlread.Row) (t store.Transaction, err error) {
		err = r.Decode(&t.Process, &t.Horizon, &t.Age)
		return t, err
	})
	return d, err
}
