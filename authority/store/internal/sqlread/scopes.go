package sqlread

import (
	"encoding/json"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ScopeRow is the record of a scope with the values that its row has in another form.
type ScopeRow struct {
	lease.Record
	id             []byte
	name           string
	epoch, ordinal int64
	ordinalEpoch   int64
	lowering       string
}

// Scopes returns the table scope.
func Scopes() Table[lease.Record, ScopeRow] { return scopeTable }

var scopeTable = Table[lease.Record, ScopeRow]{
	Name: "scope",
	Columns: []Column[ScopeRow]{
		{"id", Fixed | Derived, func(r *ScopeRow) any { return &r.id }},
		{"name", Fixed, func(r *ScopeRow) any { return &r.name }},
		{"epoch", Updated, func(r *ScopeRow) any { return &r.epoch }},
		{"state", Updated, func(r *ScopeRow) any { return (*string)(&r.State) }},
		{"reason", Updated, func(r *ScopeRow) any { return &r.Reason }},
		{"forgotten", Updated, func(r *ScopeRow) any { return &r.Forgotten }},
		{"ordinal", Updated, func(r *ScopeRow) any { return &r.ordinal }},
		{"queued", Updated, func(r *ScopeRow) any { return &r.Queued }},
		{"due_at", Updated, func(r *ScopeRow) any { return &r.DueAt }},
		{"forgotten_at", Updated, func(r *ScopeRow) any { return &r.ForgottenAt }},
		{"ordinal_epoch", Updated, func(r *ScopeRow) any { return &r.ordinalEpoch }},
		{"lowering", Updated, func(r *ScopeRow) any { return &r.lowering }},
		{"listing", Updated, func(r *ScopeRow) any { return &r.Listing }},
		{"unchecked_end", Updated, func(r *ScopeRow) any { return &r.UncheckedEnd }},
	},
	ToRow: func(rec *lease.Record) ScopeRow {
		id := rec.Scope.ID()
		return ScopeRow{
			Record:       *rec,
			id:           id[:],
			name:         rec.Scope.String(),
			epoch:        int64(rec.Epoch),
			ordinal:      int64(rec.Ordinal),
			ordinalEpoch: int64(rec.OrdinalEpoch),
			lowering:     encodeLowering(rec),
		}
	},
	fromRow: func(r *ScopeRow) (_ lease.Record, err error) {
		r.Epoch = epoch.Epoch(r.epoch)
		r.Ordinal = uint64(r.ordinal)
		r.OrdinalEpoch = epoch.Epoch(r.ordinalEpoch)
		if err = decodeLowering(r.lowering, &r.Record); err != nil {
			return r.Record, err
		}
		r.Scope, err = scope.Parse(r.name)
		return r.Record, err
	},
}

// loweringColumn is the JSON of the column lowering: the last lowering, and the highest ordinal that has started
// since then. A column of its own would need a migration, after which 0.9 could not open the embedded store.
// Peer 0.9: it ignores Started, and drops it when it writes the row. So its lowering takes back the grants too.
type loweringColumn struct {
	lease.Lowering
	Started lease.StartedOrdinal `json:"started,omitzero"`
}

func encodeLowering(rec *lease.Record) string {
	column := loweringColumn{Lowering: rec.Lowering, Started: rec.Started}
	if column == (loweringColumn{}) {
		return ""
	}
	text, _ := json.Marshal(column) // every field can be encoded
	return string(text)
}

func decodeLowering(text string, into *lease.Record) error {
	var column loweringColumn
	if text != "" {
		if err := json.Unmarshal([]byte(text), &column); err != nil {
			return err
		}
	}
	into.Lowering = column.Lowering
	into.Started = column.Started
	return nil
}

// RecordColumns are the columns that ScanRecord reads, of the table scope.
const RecordColumns = `name, epoch, state, reason, forgotten, ordinal, queued, due_at, forgotten_at, ordinal_epoch, lowering, listing, unchecked_end`

// ScanRecord reads RecordColumns.
func ScanRecord(r Row) (lease.Record, error) { return scopeTable.scan(r) }

// ScanRecordAnd reads RecordColumns, and the columns after them into more.
func ScanRecordAnd(r Row, more ...any) (lease.Record, error) { return scopeTable.scan(r, more...) }

// NewRecordScanner returns ScanRecord for the many rows of one query.
func NewRecordScanner() ScanFunc[lease.Record] { return scopeTable.newScanner() }

// ScanScope reads the name of a scope.
func ScanScope(r Row) (scope.Scope, error) { return scanAndParse(r, scope.Parse) }

// ScopeName is a row of listsql.Dialect.ScopeNames.
type ScopeName struct {
	name    string
	follows bool
}

// ScanScopeName reads a ScopeName.
func ScanScopeName(r Row) (n ScopeName, err error) {
	err = r.Decode(&n.name, &n.follows)
	return n, err
}

// FollowingNames returns the names that follow the one which the query was given.
func FollowingNames(rows []ScopeName) (names []string) {
	for _, row := range rows {
		if row.follows {
			names = append(names, row.name)
		}
	}
	return names
}

// ScanEpochs reads the name of a scope, its stored epoch and the highest epoch of its leases.
func ScanEpochs(r Row) (e store.Epochs, err error) {
	var name string
	if err = r.Decode(&name, &e.Stored, &e.Issued); err == nil {
		e.Scope, err = scope.Parse(name)
	}
	return e, err
}
