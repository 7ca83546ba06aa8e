package sqlread

import (
	"encoding/json"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// LeaseRow is a lease with the values that its row has in another form.
type LeaseRow struct {
	lease.Lease
	scopeID        []byte
	scope          string
	holder         lease.Holder
	epoch, ordinal int64
	marks          string // a JSON object, or empty
}

// Leases returns the table lease. lease.Validate rejects a change of a column that is not Updated.
func Leases() Table[lease.Lease, LeaseRow] { return leaseTable }

var leaseTable = Table[lease.Lease, LeaseRow]{
	Name: "lease",
	Columns: []Column[LeaseRow]{
		{"id", Fixed, func(r *LeaseRow) any { return &r.ID }},
		{"scope_id", Fixed | Derived, func(r *LeaseRow) any { return &r.scopeID }},
		{"scope", Fixed, func(r *LeaseRow) any { return &r.scope }},
		{"slots", Fixed, func(r *LeaseRow) any { return &r.Slots }},
		{"exclusive", Fixed, func(r *LeaseRow) any { return &r.Exclusive }},
		{"holder_kind", Fixed, func(r *LeaseRow) any { return (*string)(&r.holder.Kind) }},
		{"holder_id", Fixed, func(r *LeaseRow) any { return &r.holder.ID }},
		{"session", Fixed, func(r *LeaseRow) any { return &r.Session }},
		{"node", Fixed, func(r *LeaseRow) any { return &r.Node }},
		{"epoch", Fixed, func(r *LeaseRow) any { return &r.epoch }},
		{"purpose", Fixed, func(r *LeaseRow) any { return (*string)(&r.Purpose) }},
		{"state", Updated, func(r *LeaseRow) any { return (*string)(&r.State) }},
		{"acquired_at", Fixed | Required, func(r *LeaseRow) any { return &r.AcquiredAt }},
		{"claim_by", Fixed | Required, func(r *LeaseRow) any { return &r.ClaimBy }},
		{"max_until", Updated, func(r *LeaseRow) any { return &r.MaxUntil }},
		{"drain_until", Updated, func(r *LeaseRow) any { return &r.DrainUntil }},
		{"drain_generation", Updated, func(r *LeaseRow) any { return &r.DrainVersion.Generation }},
		{"drain_version", Updated, func(r *LeaseRow) any { return &r.DrainVersion.Version }},
		{"ended_at", Updated, func(r *LeaseRow) any { return &r.EndedAt }},
		{"end_reason", Updated, func(r *LeaseRow) any { return (*string)(&r.EndReason) }},
		{"ended_by", Updated, func(r *LeaseRow) any { return &r.EndedBy }},
		{"end_detail", Updated, func(r *LeaseRow) any { return &r.EndDetail }},
		{"unknown_effects", Updated, func(r *LeaseRow) any { return &r.Unknown }},
		{"unsettled", Updated, func(r *LeaseRow) any { return &r.Unsettled }},
		{"accounted", Updated, func(r *LeaseRow) any { return &r.Accounted }},
		{"confirm", Fixed, func(r *LeaseRow) any { return &r.Confirm }},
		{"lineage", Fixed, func(r *LeaseRow) any { return &r.Lineage }},
		{"ordinal", Fixed, func(r *LeaseRow) any { return &r.ordinal }},
		{"supersedable", Fixed, func(r *LeaseRow) any { return &r.Supersedable }},
		{"superseded_by", Updated, func(r *LeaseRow) any { return &r.SupersededBy }},
		{"supersede_until", Updated, func(r *LeaseRow) any { return &r.SupersedeUntil }},
		{"link", Fixed, func(r *LeaseRow) any { return &r.Origin.Link }},
		{"started_by", Fixed, func(r *LeaseRow) any { return &r.Origin.By }},
		{"marks", Updated, func(r *LeaseRow) any { return &r.marks }},
	},
	ToRow:   leaseToRow,
	fromRow: leaseFromRow,
}

func leaseToRow(l *lease.Lease) LeaseRow {
	id := l.Scope.ID()
	row := LeaseRow{
		Lease:   *l,
		scopeID: id[:],
		scope:   l.Scope.String(),
		holder:  store.EncodeHolder(l.Holder),
		epoch:   int64(l.Epoch),
		ordinal: int64(l.Ordinal),
	}
	row.marks = EncodeMarks(l.Marks)
	return row
}

// EncodeMarks returns the value of the column marks. Equal marks have equal values.
func EncodeMarks(marks lease.Marks) string {
	if len(marks) == 0 {
		return ""
	}
	text, _ := json.Marshal(marks) // a map of texts always encodes
	return string(text)
}

func leaseFromRow(r *LeaseRow) (_ lease.Lease, err error) {
	r.Holder = store.DecodeHolder(r.holder, r.Purpose)
	r.Epoch = epoch.Epoch(r.epoch)
	r.Ordinal = uint64(r.ordinal)
	if r.marks != "" {
		if err := json.Unmarshal([]byte(r.marks), &r.Marks); err != nil {
			return lease.Lease{}, fmt.Errorf("column marks: %w", err)
		}
	}
	r.Scope, err = scope.Parse(r.scope)
	return r.Lease, err
}

// LeaseColumns are the columns that ScanLease reads, of the table lease named l.
const LeaseColumns = `l.id, l.scope, l.slots, l.exclusive, l.holder_kind, l.holder_id, l.session, l.node, l.epoch, l.purpose,
	l.state, l.acquired_at, l.claim_by, l.max_until, l.drain_until, l.drain_generation, l.drain_version,
	l.ended_at, l.end_reason, l.ended_by, l.end_detail, l.unknown_effects, l.unsettled, l.accounted, l.confirm,
	l.lineage, l.ordinal, l.supersedable, l.superseded_by, l.supersede_until, l.link, l.started_by, l.marks`

// ScanLease reads LeaseColumns.
func ScanLease(r Row) (lease.Lease, error) { return leaseTable.scan(r) }

// NewLeaseScanner returns ScanLease for the many rows of one query.
func NewLeaseScanner() ScanFunc[lease.Lease] { return leaseTable.newScanner() }

// GroupByScope keeps the order of the leases of each scope.
func GroupByScope(leases []lease.Lease) map[scope.Scope][]lease.Lease {
	out := map[scope.Scope][]lease.Lease{}
	for _, l := range leases {
		out[l.Scope] = append(out[l.Scope], l)
	}
	return out
}

// ScanHeldCount reads a row of listsql.Dialect.HeldBySession.
func ScanHeldCount(r Row) (c Count[string], err error) {
	err = r.Decode(&c.key, &c.n)
	return c, err
}
