package sqlread

import (
	"encoding/json"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// EffectRow is the evidence of an effect with the values that its row has in another form.
type EffectRow struct {
	lease.Evidence
	scope        string
	epoch        int64
	digest       []byte
	certainty    int
	observation  lease.Observation // zero: there is none
	unknownCause string            // see encodeUnknownCause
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
		{"unknown_cause", Updated, func(r *EffectRow) any { return &r.unknownCause }},
	},
	ToRow:   effectToRow,
	fromRow: effectFromRow,
}

func effectToRow(e *lease.Evidence) EffectRow {
	row := EffectRow{
		Evidence: *e, scope: e.Effect.Scope.String(), epoch: int64(e.Effect.Epoch),
		digest: e.Effect.Digest[:], certainty: lease.Certainty(e.Effect.State), unknownCause: encodeUnknownCause(e.Effect),
	}
	if e.Observation != nil {
		row.observation = *e.Observation
	}
	return row
}

func effectFromRow(r *EffectRow) (_ lease.Evidence, err error) {
	copy(r.Effect.Digest[:], r.digest)
	r.Effect.Epoch = epoch.Epoch(r.epoch)
	if !r.observation.At.IsZero() {
		r.Observation = new(r.observation)
	}
	r.Effect.UnknownCause, r.Effect.ProbePlan = decodeUnknownCause(r.unknownCause)
	r.Effect.Scope, err = scope.Parse(r.scope)
	return r.Evidence, err
}

// causeWithProbe is the column unknown_cause of an effect that has a probe plan. No query reads into that column.
type causeWithProbe struct {
	Cause effect.UnknownCause `json:"cause"`
	Probe effect.ProbePlan    `json:"probe"`
}

// encodeUnknownCause returns the bare cause, or the JSON of a causeWithProbe.
func encodeUnknownCause(e effect.Effect) string {
	if e.ProbePlan.State == "" {
		return string(e.UnknownCause)
	}
	text, err := json.Marshal(causeWithProbe{e.UnknownCause, e.ProbePlan})
	if err != nil { // a year beyond 9999
		return string(e.UnknownCause)
	}
	return string(text)
}

func decodeUnknownCause(column string) (effect.UnknownCause, effect.ProbePlan) {
	var both causeWithProbe
	if !strings.HasPrefix(column, "{") || json.Unmarshal([]byte(column), &both) != nil {
		return effect.UnknownCause(column), effect.ProbePlan{}
	}
	return both.Cause, both.Probe
}

// EffectColumns are the columns that ScanEvidence reads, of the table effect named e.
const EffectColumns = `e.id, e.lease, e.scope, e.node, e.epoch, e.provider, e.operation, e.safety, e.key, e.digest, e.state,
	e.reason, e.status, e.started_at, e.settled_at, e.reported_at, e.outcome, e.seen, e.observed_by, e.observed_at, e.unknown_cause`

// ScanEvidence reads EffectColumns.
func ScanEvidence(r Row) (lease.Evidence, error) { return effectTable.scan(r) }
