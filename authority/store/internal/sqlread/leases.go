package sqlread

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// SessionColumns are the columns that ScanSession reads, of the table session named s.
const SessionColumns = `s.id, s.node, s.tenants, s.nonce, s.boot_id, s.lock_device, s.lock_inode, s.ttl, s.registered_at,
	s.expires_at, s.set_version, s.applied_generation, s.applied_version, s.ended_at, s.ended, s.lock_delay, s.grace`

// ScanSession reads SessionColumns.
func ScanSession(r Row) (lease.Session, error) { return scanSession(new(rowBuffer[lease.Session]), r) }

// NewSessionScanner returns ScanSession for the many rows of one query.
func NewSessionScanner() ScanFunc[lease.Session] { return withOneBuffer(scanSession) }

func scanSession(b *rowBuffer[lease.Session], r Row) (lease.Session, error) {
	s := &b.record
	var device, inode int64
	err := b.decode(r, &s.ID, &s.Node, &s.Tenants, &s.Nonce, &s.BootID, &device, &inode, &s.TTL, &s.Registered,
		&s.ExpiresAt, &s.SetVersion, &s.Applied.Generation, &s.Applied.Version, &s.EndedAt, &s.End, &s.LockDelay, &s.Grace)
	s.LockFile = lease.LockFile{Device: uint64(device), Inode: uint64(inode)}
	return *s, wrapWithRowKey("session", s.ID, err)
}

// LeaseColumns are the columns that ScanLease reads, of the table lease named l.
const LeaseColumns = `l.id, l.scope, l.slots, l.exclusive, l.holder_kind, l.holder_id, l.session, l.node, l.epoch, l.purpose,
	l.state, l.acquired_at, l.claim_by, l.max_until, l.drain_until, l.drain_generation, l.drain_version, l.ended_at,
	l.end_reason, l.ended_by, l.end_detail, l.unknown_effects, l.unsettled, l.accounted, l.confirm,
	l.lineage, l.ordinal, l.supersedable, l.superseded_by, l.supersede_until, l.link, l.started_by`

// ScanLease reads LeaseColumns.
func ScanLease(r Row) (lease.Lease, error) { return scanLease(new(rowBuffer[lease.Lease]), r) }

// NewLeaseScanner returns ScanLease for the many rows of one query.
func NewLeaseScanner() ScanFunc[lease.Lease] { return withOneBuffer(scanLease) }

func scanLease(b *rowBuffer[lease.Lease], r Row) (lease.Lease, error) {
	l := &b.record
	var name string
	var e, ordinal int64
	err := b.decode(r, &l.ID, &name, &l.Slots, &l.Exclusive, &l.Holder.Kind, &l.Holder.ID, &l.Session, &l.Node, &e, &l.Purpose,
		&l.State, &l.AcquiredAt, &l.ClaimBy, &l.MaxUntil, &l.DrainUntil, &l.DrainVersion.Generation, &l.DrainVersion.Version, &l.EndedAt,
		&l.EndReason, &l.EndedBy, &l.EndDetail, &l.Unknown, &l.Unsettled, &l.Accounted, &l.Confirm,
		&l.Lineage, &ordinal, &l.Supersedable, &l.SupersededBy, &l.SupersedeUntil, &l.Origin.Link, &l.Origin.By)
	if err == nil {
		l.Holder, l.Epoch, l.Ordinal = store.DecodeHolder(l.Holder, l.Purpose), epoch.Epoch(e), uint64(ordinal)
		l.Scope, err = scope.Parse(name)
	}
	return *l, wrapWithRowKey("lease", l.ID, err)
}

// ScanHeldCount reads a row of listsql.Dialect.HeldBySession.
func ScanHeldCount(r Row) (c Count[string], err error) {
	err = r.Decode(&c.key, &c.n)
	return c, err
}

// RecordColumns are the columns that ScanRecord reads, of the table scope.
const RecordColumns = `name, epoch, state, reason, forgotten, forgotten_at, ordinal, queued, due_at`

// ScanRecord reads RecordColumns.
func ScanRecord(r Row) (lease.Record, error) { return ScanRecordAnd(r) }

// ScanRecordAnd reads RecordColumns, and the columns after them into more.
func ScanRecordAnd(r Row, more ...any) (lease.Record, error) {
	return scanRecord(new(rowBuffer[lease.Record]), r, more...)
}

// NewRecordScanner returns ScanRecord for the many rows of one query.
func NewRecordScanner() ScanFunc[lease.Record] {
	return withOneBuffer(func(b *rowBuffer[lease.Record], r Row) (lease.Record, error) { return scanRecord(b, r) })
}

func scanRecord(b *rowBuffer[lease.Record], r Row, more ...any) (_ lease.Record, err error) {
	rec := &b.record
	var name string
	var e, ordinal int64
	dest := []any{&name, &e, &rec.State, &rec.Reason, &rec.Forgotten, &rec.ForgottenAt, &ordinal, &rec.Queued, &rec.DueAt}
	if err := b.decode(r, append(dest, more...)...); err != nil {
		return lease.Record{}, err
	}
	if rec.Scope, err = scope.Parse(name); err != nil {
		return lease.Record{}, fmt.Errorf("scope row: %w", err)
	}
	rec.Epoch, rec.Ordinal = epoch.Epoch(e), uint64(ordinal)
	return *rec, nil
}

// ScanScope reads the name of a scope.
func ScanScope(r Row) (scope.Scope, error) { return scanAndParse(r, scope.Parse) }

// ScanEpochs reads the name of a scope, its stored epoch and the highest epoch of its leases.
func ScanEpochs(r Row) (e store.Epochs, err error) {
	var name string
	if err = r.Decode(&name, &e.Stored, &e.Issued); err == nil {
		e.Scope, err = scope.Parse(name)
	}
	return e, err
}

// EffectColumns are the columns that ScanEvidence reads, of the table effect named e.
const EffectColumns = `e.id, e.lease, e.scope, e.node, e.epoch, e.provider, e.operation, e.safety, e.key, e.digest, e.state, e.reason,
	e.status, e.started_at, e.settled_at, e.reported_at, e.outcome, e.seen, e.observed_by, e.observed_at`

// ScanEvidence reads EffectColumns.
func ScanEvidence(r Row) (e lease.Evidence, err error) {
	var (
		o      lease.Observation
		name   string
		number int64
		digest []byte
	)
	err = r.Decode(&e.Effect.ID, &e.Effect.Lease, &name, &e.Node, &number, &e.Effect.Provider, &e.Effect.Operation, &e.Effect.Safety,
		&e.Effect.Key, &digest, &e.Effect.State, &e.Effect.Reason, &e.Effect.Status, &e.Effect.StartedAt, &e.Effect.SettledAt, &e.ReportedAt,
		&o.Outcome, &o.Seen, &o.By, &o.At)
	if err != nil {
		return lease.Evidence{}, err
	}
	copy(e.Effect.Digest[:], digest)
	e.Effect.Epoch = epoch.Epoch(number)
	if !o.At.IsZero() {
		e.Observation = &o
	}
	e.Effect.Scope, err = scope.Parse(name)
	return e, err
}
