package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The queries of Survey and Epochs. Each reads an index that lacks the ended rows.
const (
	surveyLeases    = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l INDEXED BY lease_of_scope WHERE l.state <> 'ended' LIMIT ?`
	surveyUnsettled = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l INDEXED BY lease_unsettled WHERE l.unsettled LIMIT ?`
	surveyCalls     = `SELECT ` + sqlread.EffectColumns + ` FROM lease l INDEXED BY lease_unsettled CROSS JOIN effect e ON e.lease = l.id
		WHERE l.unsettled AND e.certainty < 2 LIMIT ?`
	surveyWaiters      = `SELECT w.body FROM waiter w WHERE w.state = 'waiting' ORDER BY w.order_at, w.id LIMIT ?`
	surveyReservations = `SELECT ` + sqlread.ReservationColumns + ` FROM reservation r INDEXED BY reservation_of_scope WHERE r.state IN ('pending', 'active') LIMIT ?`
	surveySessions     = `SELECT ` + sqlread.SessionColumns + ` FROM session s INDEXED BY session_of_node WHERE s.ended = '' LIMIT ?`
	namedSessions      = `SELECT ` + sqlread.SessionColumns + ` FROM session s WHERE s.id IN (SELECT value FROM json_each(?))`
	namedNodes         = `SELECT ` + sqlread.NodeColumns + ` FROM node n WHERE n.name IN (SELECT value FROM json_each(?))`
	surveyClosed       = `SELECT ` + sqlread.RecordColumns + ` FROM scope INDEXED BY scope_closed WHERE state <> 'open' LIMIT ?`
	namedScopes        = `SELECT ` + sqlread.RecordColumns + ` FROM scope WHERE id IN (SELECT unhex(value) FROM json_each(?))`
	epochsOfScopes     = `SELECT c.name, c.epoch, coalesce((SELECT max(l.epoch) FROM lease l WHERE l.scope_id = c.id), 0)
		FROM scope c WHERE c.id > ? ORDER BY c.id LIMIT ?`
)

func (s *Store) Survey(ctx context.Context, limit int) (store.Survey, error) {
	var v store.Survey
	err := inSnapshot(ctx, s.read, func(tx *sql.Tx) error {
		err := decoder{tx.QueryRowContext(ctx, `SELECT generation, cut_at FROM authority`)}.Decode(&v.Generation, &v.DataLossAt)
		v.Now = s.now()
		r := &snapshotReader{ctx: ctx, tx: tx, err: translateError(err)}
		r.appendRows(&v.Leases, sqlread.NewLeaseScanner(), surveyLeases, limit)
		r.appendRows(&v.Unsettled, sqlread.ScanLease, surveyUnsettled, limit)
		r.appendRows(&v.Calls, sqlread.ScanEvidence, surveyCalls, limit)
		r.appendRows(&v.Waiters, sqlread.ScanWaiter, surveyWaiters, limit)
		r.appendRows(&v.Reservations, sqlread.ScanReservation, surveyReservations, limit)
		r.appendRows(&v.Sessions, sqlread.NewSessionScanner(), surveySessions, limit)
		r.appendRows(&v.Sessions, sqlread.ScanSession, namedSessions, toJSON(v.MissingSessions()))
		r.appendRows(&v.Nodes, sqlread.ScanNode, namedNodes, toJSON(v.NodeKeys()))
		r.appendRows(&v.Scopes, sqlread.ScanRecord, surveyClosed, limit)
		r.appendRows(&v.Scopes, sqlread.NewRecordScanner(), namedScopes, toJSON(formatScopeIDs(v.MissingScopes())))
		return r.err
	})
	return v, err
}

// snapshotReader runs the queries of one snapshot until the first one fails.
type snapshotReader struct {
	ctx context.Context
	tx  *sql.Tx
	err error
}

// appendRows appends the rows of a query to a list.
func (r *snapshotReader) appendRows[T any](list *[]T, scan sqlread.ScanFunc[T], query string, args ...any) {
	if r.err != nil {
		return
	}
	found, err := queryRows(r.ctx, r.tx, scan, query, args...)
	*list, r.err = append(*list, found...), err
}

func (s *Store) Epochs(ctx context.Context, after scope.ID, limit int) ([]store.Epochs, error) {
	return queryRows(ctx, s.read, sqlread.ScanEpochs, epochsOfScopes, after[:], limit)
}

// Replicas implements store.Health. Open has migrated the file, and has refused a newer one.
func (s *Store) Replicas(ctx context.Context, live time.Duration) (store.Replicas, error) {
	out := store.Replicas{Now: s.now(), KnownSchema: s.schema}
	err := s.read.QueryRowContext(ctx, `SELECT max(version_id) FROM goose_db_version WHERE is_applied`).Scan(&out.Schema)
	if err != nil {
		return out, translateError(err)
	}
	out.Live, err = queryRows(ctx, s.read, sqlread.ScanReplica, `SELECT i.id, i.renewed_at, coalesce(n.note, '') FROM incarnation i
		LEFT JOIN replica_note n ON n.incarnation = i.id WHERE abs(i.renewed_at - ?) <= ? ORDER BY i.id`, toMicros(out.Now), live.Microseconds())
	return out, err
}

func (s *Store) PutNote(ctx context.Context, incarnation, note string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		const putIfChanged = `INSERT INTO replica_note (incarnation, note) VALUES (?, ?)
			ON CONFLICT (incarnation) DO UPDATE SET note = excluded.note WHERE note <> excluded.note`
		if _, err := tx.ExecContext(ctx, putIfChanged, incarnation, note); err != nil {
			return translateError(err)
		}
		_, err := tx.ExecContext(ctx, `DELETE FROM replica_note WHERE incarnation NOT IN (SELECT id FROM incarnation)`)
		return translateError(err)
	})
}

// ProbeKeys implements store.Health. It waits for the one writing connection, as a request does.
func (s *Store) ProbeKeys(ctx context.Context) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `DELETE FROM idempotency WHERE id = x''`)
		return translateError(err)
	})
}

// Database implements store.Health. The settings are those of the writing connection.
func (s *Store) Database(ctx context.Context) (store.Database, error) {
	d := store.Database{Path: s.cfg.Path}
	var journal, synchronous string
	err := s.write.QueryRowContext(ctx, `SELECT sqlite_version(), journal_mode, synchronous FROM pragma_journal_mode, pragma_synchronous`).
		Scan(&d.Version, &journal, &synchronous)
	if err != nil {
		return d, translateError(err)
	}
	d.Settings = map[string]string{"journal_mode": journal, "synchronous": synchronous}
	if log, err := os.Stat(s.cfg.Path + "-wal"); err == nil {
		d.LogBytes = log.Size()
	}
	data, dataErr := statDisk(filepath.Dir(s.cfg.Path))
	outside, outsideErr := statDisk(filepath.Dir(s.cfg.MarkerPath))
	d.Disks = []store.Disk{data, outside}
	return d, errors.Join(dataErr, outsideErr)
}

// statDisk describes the file system of a folder. statfs(2) lists the types.
func statDisk(folder string) (store.Disk, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(folder, &fs); err != nil {
		return store.Disk{}, fmt.Errorf("examine the disk of %s: %w", folder, err)
	}
	d := store.Disk{Folder: folder, Size: fs.Blocks * uint64(fs.Bsize), Free: fs.Bavail * uint64(fs.Bsize)}
	switch uint32(fs.Type) {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		d.Kind = store.DiskMemory
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		d.Kind = store.DiskNetwork
	}
	return d, nil
}
