package inmemory

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine"
)

// RestrictionMarker is the file in which a replica keeps what forbids. The zero value is a missing file.
type RestrictionMarker struct{ log restrictionLog }

// restrictionLog implements engine.RestrictionMarker for calls that run one at a time.
type restrictionLog []engine.RestrictionRecord

// Load returns the records.
func (l *restrictionLog) Load() ([]engine.RestrictionRecord, error) { return slices.Clone(*l), nil }

// Append adds records. It leaves a copy of the memory alone.
func (l *restrictionLog) Append(records []engine.RestrictionRecord) error {
	*l = append(slices.Clip(*l), records...)
	return nil
}

// Sync does nothing.
func (l *restrictionLog) Sync() error { return nil }

// Replace replaces the records.
func (l *restrictionLog) Replace(list func() []engine.RestrictionRecord) error {
	*l = list()
	return nil
}

// asEngineMarker returns nil for a nil memory.
func (m *RestrictionMarker) asEngineMarker() engine.RestrictionMarker {
	if m == nil {
		return nil
	}
	return &m.log
}

// HasMerged reports whether the database has every restriction that the replica knew at the last data loss
// which it has noticed.
func (r *Replica) HasMerged() bool { return r.engine.Restrictions().Status().Unmerged == 0 }
