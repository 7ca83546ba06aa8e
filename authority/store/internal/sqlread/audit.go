package sqlread

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// AuditColumns are the columns that ScanAudit reads, of the table audit.
const AuditColumns = `at, actor, action, scope, lease, node, epoch, reason`

// ScanAudit reads AuditColumns.
func ScanAudit(r Row) (a lease.Audit, err error) {
	var e int64
	err = r.Decode(&a.At, &a.Actor, &a.Action, &a.Scope, &a.Lease, &a.Node, &e, &a.Reason)
	a.Epoch = epoch.Epoch(e)
	return a, err
}

// ScanAuditLine reads the column seq, and then AuditColumns.
func ScanAuditLine(r Row) (l store.AuditLine, err error) {
	var e int64
	err = r.Decode(&l.Seq, &l.At, &l.Actor, &l.Action, &l.Scope, &l.Lease, &l.Node, &e, &l.Reason)
	l.Epoch = epoch.Epoch(e)
	return l, err
}

// LinkColumns are the columns that ScanLink reads, of the table audit_link.
const LinkColumns = `number, through, newest, body, hash`

// ScanLink reads LinkColumns.
func ScanLink(r Row) (l store.AuditLink, err error) {
	err = r.Decode(&l.Number, &l.Through, &l.Newest, &l.Body, &l.Hash)
	return l, err
}
