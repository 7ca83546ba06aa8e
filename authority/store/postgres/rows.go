package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// timeOrNull stores the zero time as NULL.
func timeOrNull(t time.Time) *time.Time { return nullIfZero(&t) }

// nullIfZero is timeOrNull without a copy.
func nullIfZero(t *time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return t
}

// utcTime is a destination for a timestamptz column, in which NULL is the zero time.
type utcTime time.Time

// ScanTimestamptz implements pgtype.TimestamptzScanner.
func (t *utcTime) ScanTimestamptz(v pgtype.Timestamptz) error {
	if v.InfinityModifier != pgtype.Finite {
		return fmt.Errorf("cannot scan %s into a time", v.InfinityModifier)
	}
	*t = utcTime(v.Time.UTC())
	return nil
}

// decoder adapts a row of the driver to sqlread.
type decoder struct{ row pgx.Row }

// Decode implements sqlread.Row. The driver converts durations and lists itself.
func (d decoder) Decode(dest ...any) error {
	for i, v := range dest {
		if t, ok := v.(*time.Time); ok {
			dest[i] = (*utcTime)(t)
		}
	}
	return d.row.Scan(dest...)
}

// collectRows reads every row of a result and translates its error.
func collectRows[T any](rows pgx.Rows, err error, scan sqlread.ScanFunc[T]) ([]T, error) {
	return appendRows([]T{}, rows, err, scan)
}

// readNextRows collects the rows of the next statement of a pipeline.
func readNextRows[T any](r pgx.BatchResults, scan sqlread.ScanFunc[T]) ([]T, error) {
	rows, err := r.Query()
	return collectRows(rows, err, scan)
}

// appendRows is collectRows into the free capacity of a list.
func appendRows[T any](list []T, rows pgx.Rows, err error, scan sqlread.ScanFunc[T]) ([]T, error) {
	if err != nil {
		return nil, translateError(err)
	}
	var row sqlread.Row = decoder{rows}
	out, err := pgx.AppendRows(list, rows, func(pgx.CollectableRow) (T, error) { return scan(row) })
	return out, translateError(err)
}

// queryRows runs a query and reads all of its rows.
func queryRows[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T], query string, args ...any) ([]T, error) {
	rows, err := db.Query(ctx, query, args...)
	return collectRows(rows, err, scan)
}

var (
	scopeWriter       = sync.OnceValue(prepareArrayWriter(sqlread.Scopes()))
	sessionWriter     = sync.OnceValue(prepareArrayWriter(sqlread.Sessions()))
	leaseWriter       = sync.OnceValue(prepareArrayWriter(sqlread.Leases()))
	auditWriter       = sync.OnceValue(prepareArrayWriter(sqlread.Audit()))
	effectWriter      = sync.OnceValue(prepareArrayWriter(sqlread.Effects()))
	reservationWriter = sync.OnceValue(prepareArrayWriter(sqlread.Reservations()))
)

// arrayWriter turns records into the arguments of a statement: one array for each column of their table.
type arrayWriter[R, W any] struct {
	table   sqlread.Table[R, W]
	columns []arrayColumn[W]
}

type arrayColumn[W any] struct {
	elementType string // in SQL
	build       func(rows []W) any
}

// prepareArrayWriter returns the function that builds the writer of a table.
func prepareArrayWriter[R, W any](t sqlread.Table[R, W]) func() arrayWriter[R, W] {
	return func() arrayWriter[R, W] {
		return arrayWriter[R, W]{table: t, columns: columnArray(t.Columns, newArrayColumn[W])}
	}
}

// buildArrays returns the arrays of all columns. Without records they are NULL.
func (w arrayWriter[R, W]) buildArrays(records []R) []any {
	rows := make([]W, len(records))
	for i := range records {
		rows[i] = w.table.ToRow(&records[i])
	}
	return w.buildArraysOfRows(rows)
}

func (w arrayWriter[R, W]) buildArraysOfPointers(records []*R) []any {
	return w.buildArraysOfRows(columnArray(records, w.table.ToRow))
}

func (w arrayWriter[R, W]) buildArraysOfRows(rows []W) []any {
	out := make([]any, len(w.columns), len(w.columns)+1) // put_sessions has one more
	for i, c := range w.columns {
		out[i] = c.build(rows)
	}
	return out
}

// unnestAs returns the FROM item that has the arrays as rows.
func (w arrayWriter[R, W]) unnestAs(alias string) string {
	parameters := w.table.Join(func(position int, _ sqlread.Column[W]) string {
		return fmt.Sprintf("$%d::%s[]", position, w.columns[position-1].elementType)
	})
	return fmt.Sprintf("unnest(%s) AS %s(%s)", parameters, alias, w.table.Names())
}

func newArrayColumn[W any](c sqlread.Column[W]) arrayColumn[W] {
	switch field := c.Field(new(W)).(type) {
	case *string:
		return convertColumn(c, "text", dereference[string])
	case *bool:
		return convertColumn(c, "boolean", dereference[bool])
	case *int:
		return convertColumn(c, "integer", func(n *int) int32 { return int32(*n) })
	case *int64:
		return convertColumn(c, "bigint", dereference[int64])
	case *uint64:
		return convertColumn(c, "bigint", func(n *uint64) int64 { return int64(*n) })
	case *epoch.Generation:
		return convertColumn(c, "integer", func(g *epoch.Generation) int32 { return int32(*g) })
	case *time.Time:
		if c.Has(sqlread.Required) {
			return convertColumn(c, "timestamptz", dereference[time.Time])
		}
		return convertColumn(c, "timestamptz", nullIfZero)
	case *time.Duration:
		return convertColumn(c, "interval", dereference[time.Duration])
	case *[]byte:
		return convertColumn(c, "bytea", dereference[[]byte])
	case *[]int:
		return convertColumn(c, "text", func(list *[]int) string { return arrayLiteral(*list, strconv.Itoa) })
	case *[]string:
		return convertColumn(c, "text", func(list *[]string) string { return arrayLiteral(*list, quoteArrayElement) })
	default:
		panic(fmt.Sprintf("postgres: column %s has the unknown type %T", c.Name, field))
	}
}

// convertColumn describes a column whose fields have the type F, and whose array has elements of type V.
func convertColumn[W, F, V any](c sqlread.Column[W], elementType string, convert func(*F) V) arrayColumn[W] {
	build := func(rows []W) any {
		if len(rows) == 0 {
			return []V(nil)
		}
		out := make([]V, len(rows))
		for i := range rows {
			out[i] = convert(c.Field(&rows[i]).(*F))
		}
		return out
	}
	return arrayColumn[W]{elementType: elementType, build: build}
}

func dereference[T any](v *T) T { return *v }

// arrayLiteral writes {0,1}: an array of arrays would be flattened by unnest.
func arrayLiteral[T any](values []T, text func(T) string) string {
	return "{" + strings.Join(columnArray(values, text), ",") + "}"
}

// quoteArrayElement is an element of an array literal (PostgreSQL manual, 8.15.6).
func quoteArrayElement(text string) string {
	return `"` + strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), `"`, `\"`) + `"`
}
