package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/idempotency"
)

// Keys lists idempotency records for operators. A transaction finds those that it needs in Loaded.
type Keys interface {
	// Keys lists them, those without an outcome first, then the newest first. Their
	// states are the stored ones: idempotency.At returns the state at a given time.
	Keys(ctx context.Context, f KeyFilter) ([]idempotency.Record, error)
}

// KeyFilter selects idempotency records. Zero fields select everything.
type KeyFilter struct {
	Tenant    string
	Tenants   []string // nil: all; empty: none
	Operation string
	Attempt   string
	States    []idempotency.State
	AsOf      time.Time // see Cursor
	After     *Cursor
	Limit     int
	MaxCount  int // see LeaseFilter
}

// Open reports whether f selects only records without an outcome: few, and the ones that
// operators look for.
func (f KeyFilter) Open() bool {
	return len(f.States) > 0 && !slices.ContainsFunc(f.States, idempotency.State.Terminal)
}

// EncodeKey makes the text that stores keep of an idempotency record.
func EncodeKey(r idempotency.Record) string {
	text, err := json.Marshal(r)
	if err != nil {
		panic("store: encode idempotency record: " + err.Error()) // texts, digests and times always encode
	}
	return string(text)
}

// DecodeKey reverses EncodeKey.
func DecodeKey(text string) (idempotency.Record, error) {
	var r idempotency.Record
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, fmt.Errorf("stored idempotency record: %w", err)
	}
	return r, nil
}
