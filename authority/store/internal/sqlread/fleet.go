package sqlread

import "github.com/forgeyard/concurrency/authority/store"

// NodeColumns are the columns that ScanNode reads, of the table node named n.
const NodeColumns = `n.name, n.tenants, n.state, n.reason, n.changed_by, n.changed_at, n.admit_from,
	n.issuer, n.issued_at, n.expires_at, n.seen_at, n.via, n.software, n.reported_at, n.health, n.one_job, n.reset_hooks`

// ScanNode reads NodeColumns.
func ScanNode(r Row) (n store.Node, err error) {
	var health, hooks string
	err = r.Decode(&n.Name, &n.Tenants, &n.State, &n.Reason, &n.ChangedBy, &n.ChangedAt, &n.AdmitFrom,
		&n.Certificate.Issuer, &n.Certificate.IssuedAt, &n.Certificate.ExpiresAt, &n.SeenAt, &n.Via, &n.Software, &n.ReportedAt, &health, &n.OneJob, &hooks)
	if err == nil {
		n.ResetHooks, err = decodeResetHooks(hooks)
	}
	if err != nil {
		return store.Node{}, wrapWithRowKey("node", n.Name, err)
	}
	n.Name, n.Health = store.NodeNamed(n.Name), store.DecodeHealth(health)
	return n, nil
}

// TokenColumns are the columns that ScanToken reads, of the table join_token.
const TokenColumns = `hash, tenants, uses, uses_left, expires_at, made_by, made_at`

// ScanToken reads TokenColumns.
func ScanToken(r Row) (t store.JoinToken, err error) {
	var hash []byte
	if err := r.Decode(&hash, &t.Tenants, &t.Uses, &t.UsesLeft, &t.ExpiresAt, &t.MadeBy, &t.MadeAt); err != nil {
		return store.JoinToken{}, err
	}
	copy(t.Hash[:], hash)
	return t, nil
}

// ScanReplica reads the id of a replica, the time of its last renewal and its note.
func ScanReplica(r Row) (v store.Replica, err error) {
	err = r.Decode(&v.ID, &v.RenewedAt, &v.Note)
	return v, err
}
