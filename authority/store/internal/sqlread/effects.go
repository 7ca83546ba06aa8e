package sqlread

import (
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// EffectRow is the evidence of an effect with the values that its row has in another form.
type EffectRow struct {
	lease.Evidence
	scope       string
	epoch       int64
	digest      []byte
	certainty   int
	observation lease.Observation // zero: there is none
}

// Effects returns the table effect. A store writes the epoch of the lease, and its own time as reported_at.
func Effects() Table[lease.Evidence, EffectRow] { return effectTable }

var effectTable = Table[lease.Evidence, EffectRow]{
	Name: "effect",
	Columns: []Column[EffectRow]{
		{"id", Fixed, func(r *EffectRow) any { return &r.Effect.ID }},
		{"lease", Fixed, func(r *EffectRow) any { return &r.Effect.Lease }},
		{"scope", Fixed, func(r *EffectRow) any { return &r.scope }},
		{"node", Fixed, func(r *EffectRow) any { return &r.Node }},
		{"epoch", Fixed, func(r *EffectRow) any { return &r.epoch }},
		{"provider", Fixed, func(r *EffectRow) any { return &r.Effect.Provider }},
		{"operation", Fixed, func(r *EffectRow) any { return &r.Effect.Operation }},
		{"safety", Fixed, func(r *EffectRow) any { return (*string)(&r.Effect.Safety) }},
		{"key", Fixed, func(r *EffectRow) any { return &r.Effect.Key }},
		{"digest", Fixed, func(r *EffectRow) any { return &r.digest }},
		{"state", Updated, func(r *EffectRow) any { return (*string)(&r.Effect.State) }},
		{"certainty", Updated | Derived, func(r *EffectRow) any { return &r.certainty }},
		{"reason", Updated, func(r *EffectRow) any { return &r.Effect.Reason }},
		{"status", Updated, func(r *EffectRow) any { return &r.Effect.Status }},
		{"started_at", Fixed, func(r *EffectRow) any { return &r.Effect.StartedAt }},
		{"settled_at", Updated, func(r *EffectRow) any { return &r.Effect.SettledAt }},
		{"reported_at", Updated, func(r *EffectRow) any { return &r.ReportedAt }},
		{"outcome", Updated, func(r *EffectRow) any { return (*string)(&r.observation.Outcome) }},
		{"seen", Updated, func(r *EffectRow) any { return &r.observation.Seen }},
		{"observed_by", Updated, func(r *EffectRow) any { return &r.observation.By }},
		{"observed_at", Updated, func(r *EffectRow) any { return &r.observation.At }},
		{"unknown_cause", Updated, func(r *EffectRow) any { return (*string)(&r.Effect.UnknownCause) }},
		{"probe", Updated, func(r *EffectRow) any { return (*string)(&r.Effect.ProbePlan.State) }},
		{"probe_due_at", Updated, func(r *EffectRow) any { return &r.Effect.ProbePlan.DueAt }},
	},
	ToRow:   effectToRow,
	fromRow: effectFromRow,
}

func effectToRow(e *lease.Evidence) EffectRow {
	row := EffectRow{
		Evidence:  *e,
		scope:     e.Effect.Scope.String(),
		epoch:     int64(e.Effect.Epoch),
		digest:    e.Effect.Digest[:],
		certainty: lease.Certainty(e.Effect.State),
	}
	if e.Observation != nil {
		row.observation = *e.Observation
	}
	return row
}

func effectFromRow(r *EffectRow) (_ lease.Evidence, err error) {
	copy(r.Effect.Digest[:], r.digest)
	r.Effect.Epoch = epoch.Epoch(r.epoch)
	r.Effect.Operation = r.Effect.MaskedOperation() // Data 0.8: it stored the whole path
	if !r.observation.At.IsZero() {
		r.Observation = new(r.observation)
	}
	r.Effect.Scope, err = scope.Parse(r.scope)
	return r.Evidence, err
}

// EffectColumns are the columns that ScanEvidence reads, of the table effect named e.
const EffectColumns = `e.id, e.lease, e.scope, e.node, e.epoch, e.provider, e.operation, e.safety, e.key, e.digest, e.state,
	e.reason, e.status, e.started_at, e.settled_at, e.reported_at, e.outcome, e.seen, e.observed_by, e.observed_at, e.unknown_cause,
	e.probe, e.probe_due_at`

// ScanEvidence reads EffectColumns.
func ScanEvidence(r Row) (lease.Evidence, error) { return effectTable.scan(r) }
