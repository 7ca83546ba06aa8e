package sqlread

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// AuditRow is a line of the audit log with the value that its row has in another form.
type AuditRow struct {
	lease.Audit
	epoch int64
}

// Audit returns the table audit, without the column seq. The hash of the audit chain covers these columns.
func Audit() Table[lease.Audit, AuditRow] { return auditTable }

var auditTable = Table[lease.Audit, AuditRow]{
	Name: "audit",
	Columns: []Column[AuditRow]{
		{"at", Fixed | Required, func(r *AuditRow) any { return &r.At }},
		{"actor", Fixed, func(r *AuditRow) any { return &r.Actor }},
		{"action", Fixed, func(r *AuditRow) any { return &r.Action }},
		{"scope", Fixed, func(r *AuditRow) any { return &r.Scope }},
		{"lease", Fixed, func(r *AuditRow) any { return &r.Lease }},
		{"node", Fixed, func(r *AuditRow) any { return &r.Node }},
		{"epoch", Fixed, func(r *AuditRow) any { return &r.epoch }},
		{"reason", Fixed, func(r *AuditRow) any { return &r.Reason }},
	},
	ToRow: func(a *lease.Audit) AuditRow { return AuditRow{Audit: *a, epoch: int64(a.Epoch)} },
	fromRow: func(r *AuditRow) (lease.Audit, error) {
		r.Epoch = epoch.Epoch(r.epoch)
		return r.Audit, nil
	},
}

// AuditColumns are the columns that ScanAudit reads, of the table audit.
const AuditColumns = `at, actor, action, scope, lease, node, epoch, reason`

// ScanAudit reads AuditColumns.
func ScanAudit(r Row) (lease.Audit, error) { return auditTable.scan(r) }

// ScanAuditLine reads AuditColumns, and then the column seq.
func ScanAuditLine(r Row) (l store.AuditLine, err error) {
	l.Audit, err = auditTable.scan(r, &l.Seq)
	return l, err
}

// LinkColumns are the columns that ScanLink reads, of the table audit_link.
const LinkColumns = `number, through, newest, body, hash`

// ScanLink reads LinkColumns.
func ScanLink(r Row) (l store.AuditLink, err error) {
	err = r.Decode(&l.Number, &l.Through, &l.Newest, &l.Body, &l.Hash)
	return l, err
}
