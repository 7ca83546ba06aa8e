package store_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/internal/fieldtest"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

// isWrittenByUpdate reports whether the rows of two leases differ, and only in columns that an update writes.
func isWrittenByUpdate(old, changed lease.Lease) (written bool) {
	was, is := sqlread.Leases().ToRow(&old), sqlread.Leases().ToRow(&changed)
	for _, c := range sqlread.Leases().Columns {
		if reflect.DeepEqual(c.Field(&was), c.Field(&is)) {
			continue
		}
		if !c.Has(sqlread.Updated) {
			return false
		}
		written = true
	}
	return written
}

func TestValidate_AcceptsExactlyTheChangesThatAnUpdateWrites(t *testing.T) {
	t.Parallel()
	old, other := fieldtest.FillPair[lease.Lease](0)
	fieldtest.PrepareLeases(&old, &other)
	rejected := fieldtest.ListRejectedChanges(old, other)
	for path, value := range fieldtest.ListFields(&other) {
		changed := old
		fieldtest.ListFields(&changed)[path].Set(value)
		accepted := !slices.Contains(rejected, path)
		require.Equal(t, isWrittenByUpdate(old, changed), accepted, "whether Validate accepts a change of %s", path)
	}
}

func TestSelectLists_NameTheColumnsOfTheirTables(t *testing.T) {
	t.Parallel()
	requireSelectList(t, sqlread.Leases(), "l.", sqlread.LeaseColumns)
	requireSelectList(t, sqlread.Sessions(), "s.", sqlread.SessionColumns)
	requireSelectList(t, sqlread.Scopes(), "", sqlread.RecordColumns)
	requireSelectList(t, sqlread.Effects(), "e.", sqlread.EffectColumns)
	requireSelectList(t, sqlread.Reservations(), "r.", sqlread.ReservationColumns)
	requireSelectList(t, sqlread.Audit(), "", sqlread.AuditColumns)
}

func requireSelectList[R, W any](t *testing.T, table sqlread.Table[R, W], prefix, list string) {
	want := table.Join(func(_ int, c sqlread.Column[W]) string {
		if c.Has(sqlread.Derived) {
			return ""
		}
		return prefix + c.Name
	})
	require.Equal(t, want, strings.Join(strings.Fields(list), " "), "the constant for the table %s", table.Name)
}

func TestPostgresFunctions_WriteTheColumnsOfTheirTables(t *testing.T) {
	t.Parallel()
	requireFunctionMatches(t, "put_leases", sqlread.Leases())
	requireFunctionMatches(t, "put_sessions", sqlread.Sessions())
	requireFunctionMatches(t, "put_scopes", sqlread.Scopes())
	requireFunctionMatches(t, "add_audit", sqlread.Audit())
}

func requireFunctionMatches[R, W any](t *testing.T, function string, table sqlread.Table[R, W]) {
	definition := readNewestDefinition(t, function)
	inserted := regexp.MustCompile(`INSERT INTO ` + table.Name + `(?: AS \w+)? \((.*?)\)`).FindStringSubmatch(definition)
	require.NotNil(t, inserted, function)
	require.Equal(t, table.Names(), inserted[1], "the columns that %s inserts", function)

	var want []string
	for _, c := range table.Columns {
		if c.Has(sqlread.Updated) {
			want = append(want, fmt.Sprintf("%s = excluded.%[1]s", c.Name))
		}
	}
	assignments, _, _ := strings.Cut(definition, " WHERE ")
	updated := regexp.MustCompile(`\w+ = excluded\.\w+`).FindAllString(assignments, -1)
	require.ElementsMatch(t, want, updated, "the columns that %s updates", function)
}

// readNewestDefinition returns a function as the last migration that has it defines it, on one line.
func readNewestDefinition(t *testing.T, function string) (definition string) {
	for _, file := range fieldtest.Must(filepath.Glob("postgres/migrations/*.sql")) {
		if _, rest, found := strings.Cut(string(fieldtest.Must(os.ReadFile(file))), "FUNCTION "+function+"("); found {
			definition, _, _ = strings.Cut(rest, "END $$")
		}
	}
	require.NotEmpty(t, definition, function)
	return strings.Join(strings.Fields(definition), " ")
}
