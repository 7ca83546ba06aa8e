package fieldtest

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

// RequireKept fails if an empty store loses or alters a field that it must keep.
func RequireKept(t *testing.T, s store.Store) { runRoundTrips(t, s, DroppedFields.requireAtMost) }

// RequireKeptExactly is RequireKept, and also fails if the store keeps a field that it may drop.
func RequireKeptExactly(t *testing.T, s store.Store) { runRoundTrips(t, s, DroppedFields.RequireOnly) }

// droppedCheck compares the fields that a step has dropped with those that it may drop.
type droppedCheck func(dropped DroppedFields, t *testing.T, listed Reasons, step string)

func runRoundTrips(t *testing.T, s store.Store, check droppedCheck) {
	for _, kind := range listKinds(t, s) {
		t.Run(kind.name, func(t *testing.T) { kind.run(t, check) })
	}
}

// WriteRecords writes filled records of every kind. It returns a check that another store reads them alike.
func WriteRecords(t *testing.T, s store.Store) func(other store.Store) {
	var checks []func(recordKind)
	for _, kind := range listKinds(t, s) {
		checks = append(checks, kind.writeVariants(t))
	}
	return func(other store.Store) {
		for i, kind := range listKinds(t, other) {
			checks[i](kind.recordKind)
		}
	}
}

// recordKind is a storedRecord of any type.
type recordKind interface {
	run(*testing.T, droppedCheck)
	writeVariants(*testing.T) func(recordKind)
}

// storedRecord describes how a store writes and reads one kind of record.
type storedRecord[T any] struct {
	// prepare makes the filled records valid, and gives the second one the key of the first.
	prepare func(first, second *T)
	write   func(T) error
	read    func(T) (T, error)
	// load reads the record as the rules get it. It is nil if read does so, or if no transaction loads it.
	load       func(T) (T, error)
	insertOnly bool
	notStored  Reasons
	notUpdated Reasons
}

func (r storedRecord[T]) run(t *testing.T, check droppedCheck) {
	byInsert, byUpdate := DroppedFields{}, DroppedFields{}
	erased := DroppedFields{}
	roundTrip := func(dropped DroppedFields, sent T) T {
		require.NoError(t, r.write(sent))
		got, err := r.read(sent)
		require.NoError(t, err)
		AddDropped(dropped, sent, got)
		if r.load != nil {
			got, err = r.load(sent)
			require.NoError(t, err)
			AddDropped(dropped, sent, got)
		}
		return got
	}
	for variant := range Variants {
		first, second := FillPair[T](variant)
		r.prepare(&first, &second)
		roundTrip(byInsert, first)
		if r.insertOnly {
			roundTrip(byInsert, second)
		} else {
			updated := roundTrip(byUpdate, second)
			addErased(erased, first, second, updated)
		}
	}
	check(byInsert, t, r.notStored, "insert")
	if !r.insertOnly {
		both := Reasons{}
		maps.Copy(both, r.notStored)
		maps.Copy(both, r.notUpdated)
		check(byUpdate, t, both, "update")
		erased.requireAtMost(t, r.notStored, "update")
	}
}

// addErased adds the fields of got that have neither their inserted nor their updated value. A field that an
// update need not write must still survive it.
func addErased[T any](erased DroppedFields, inserted, updated, got T) {
	notOld, notNew := DroppedFields{}, DroppedFields{}
	AddDropped(notOld, inserted, got)
	AddDropped(notNew, updated, got)
	for path := range notOld {
		if notNew[path] {
			erased[path] = true
		}
	}
}

// writeVariants writes filled records of one kind. It returns a check that the same kind reads
// them alike from another store.
func (r storedRecord[T]) writeVariants(t *testing.T) func(recordKind) {
	var sent, stored []T
	for variant := range Variants {
		first, second := FillPair[T](variant)
		r.prepare(&first, &second)
		require.NoError(t, r.write(first))
		got, err := r.read(first)
		require.NoError(t, err)
		require.NotZero(t, got)
		sent, stored = append(sent, first), append(stored, got)
	}
	return func(other recordKind) {
		for i, record := range sent {
			got, err := other.(storedRecord[T]).read(record)
			require.NoError(t, err)
			require.Equal(t, stored[i], got)
		}
	}
}
