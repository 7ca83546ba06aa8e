package sqlread

import "github.com/forgeyard/concurrency/shared/lease"

// SessionRow is a session with the values that its row has in another form.
type SessionRow struct {
	lease.Session
	device, inode int64
}

// Sessions returns the table session.
func Sessions() Table[lease.Session, SessionRow] { return sessionTable }

var sessionTable = Table[lease.Session, SessionRow]{
	Name: "session",
	Columns: []Column[SessionRow]{
		{"id", Fixed, func(r *SessionRow) any { return &r.ID }},
		{"node", Fixed, func(r *SessionRow) any { return &r.Node }},
		{"tenants", Fixed, func(r *SessionRow) any { return &r.Tenants }},
		{"nonce", Updated, func(r *SessionRow) any { return &r.Nonce }},
		{"boot_id", Fixed, func(r *SessionRow) any { return &r.BootID }},
		{"lock_device", Fixed, func(r *SessionRow) any { return &r.device }},
		{"lock_inode", Fixed, func(r *SessionRow) any { return &r.inode }},
		{"ttl", Fixed, func(r *SessionRow) any { return &r.TTL }},
		{"registered_at", Fixed | Required, func(r *SessionRow) any { return &r.Registered }},
		{"expires_at", Updated | Required, func(r *SessionRow) any { return &r.ExpiresAt }},
		{"set_version", Updated, func(r *SessionRow) any { return &r.SetVersion }},
		{"applied_generation", Updated, func(r *SessionRow) any { return &r.Applied.Generation }},
		{"applied_version", Updated, func(r *SessionRow) any { return &r.Applied.Version }},
		{"ended_at", Updated, func(r *SessionRow) any { return &r.EndedAt }},
		{"ended", Updated, func(r *SessionRow) any { return (*string)(&r.End) }},
		{"lock_delay", Updated, func(r *SessionRow) any { return &r.LockDelay }},
		{"grace", Updated, func(r *SessionRow) any { return &r.Grace }},
	},
	ToRow: func(s *lease.Session) SessionRow {
		return SessionRow{Session: *s, device: int64(s.LockFile.Device), inode: int64(s.LockFile.Inode)}
	},
	fromRow: func(r *SessionRow) (lease.Session, error) {
		r.LockFile = lease.LockFile{Device: uint64(r.device), Inode: uint64(r.inode)}
		return r.Session, nil
	},
}

// SessionColumns are the columns that ScanSession reads, of the table session named s.
const SessionColumns = `s.id, s.node, s.tenants, s.nonce, s.boot_id, s.lock_device, s.lock_inode, s.ttl, s.registered_at,
	s.expires_at, s.set_version, s.applied_generation, s.applied_version, s.ended_at, s.ended, s.lock_delay,
	s.grace`

// ScanSession reads SessionColumns.
func ScanSession(r Row) (lease.Session, error) { return sessionTable.scan(r) }

// NewSessionScanner returns ScanSession for the many rows of one query.
func NewSessionScanner() ScanFunc[lease.Session] { return sessionTable.newScanner() }
