package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// toMicros converts a time for a column. The zero time becomes 0.
func toMicros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(v int64) time.Time {
	if v == 0 {
		return time.Time{}
	}
	return time.UnixMicro(v).UTC()
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("sqlite: encode column: " + err.Error()) // lists of texts and numbers always encode
	}
	return string(text)
}

// decoder adapts *sql.Row and *sql.Rows to sqlread.
type decoder struct {
	row interface{ Scan(...any) error }
}

// Decode implements sqlread.Row.
func (d decoder) Decode(dest ...any) error {
	for i, v := range dest {
		switch v := v.(type) {
		case *time.Time:
			dest[i] = (*timeColumn)(v)
		case *time.Duration:
			dest[i] = (*durationColumn)(v)
		case *[]string, *[]int:
			dest[i] = jsonColumn{v}
		}
	}
	return d.row.Scan(dest...)
}

// Destinations for the types that SQLite lacks.
type (
	timeColumn     time.Time
	durationColumn time.Duration
	jsonColumn     struct{ dest any }
)

// Scan implements sql.Scanner.
func (c *timeColumn) Scan(src any) error {
	v, err := columnAs[int64](src)
	*c = timeColumn(fromMicros(v))
	return err
}

// Scan implements sql.Scanner.
func (c *durationColumn) Scan(src any) error {
	v, err := columnAs[int64](src)
	*c = durationColumn(time.Duration(v) * time.Microsecond)
	return err
}

// Scan implements sql.Scanner.
func (c jsonColumn) Scan(src any) error {
	text, err := columnAs[string](src)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), c.dest)
}

func columnAs[T any](src any) (T, error) {
	v, ok := src.(T)
	if !ok {
		return v, fmt.Errorf("the column holds %T, not %T", src, v)
	}
	return v, nil
}

// rowValues returns the values of all columns of a record, for the parameters of listParameters.
func rowValues[R, W any](t sqlread.Table[R, W], record *R) []any {
	row := t.ToRow(record)
	values := make([]any, len(t.Columns))
	for i, c := range t.Columns {
		values[i] = toColumnValue(c.Field(&row))
	}
	return values
}

// toColumnValue converts the field of a sqlread.Column.
func toColumnValue(field any) any {
	switch v := field.(type) {
	case *string:
		return *v
	case *bool:
		return *v
	case *int:
		return int64(*v)
	case *int64:
		return *v
	case *uint64:
		return *v
	case *epoch.Generation:
		return int64(*v)
	case *time.Time:
		return toMicros(*v)
	case *time.Duration:
		return v.Microseconds()
	case *[]byte:
		return *v
	case *[]int, *[]string:
		return toJSON(v)
	}
	panic(fmt.Sprintf("sqlite: a column has the unknown type %T", field))
}

// listParameters returns one parameter for each column.
func listParameters[R, W any](t sqlread.Table[R, W]) string {
	return t.Join(func(int, sqlread.Column[W]) string { return "?" })
}

// upsertRow returns sqlread.Table.Upsert for the values of one row.
func upsertRow[R, W any](t sqlread.Table[R, W]) string {
	return t.Upsert("VALUES (" + listParameters(t) + ")")
}

// collectRows scans every row and closes rows.
func collectRows[T any](rows *sql.Rows, err error, scan sqlread.ScanFunc[T]) ([]T, error) {
	if err != nil {
		return nil, translateError(err)
	}
	defer rows.Close()
	var out []T
	var row sqlread.Row = decoder{rows}
	for rows.Next() {
		v, err := scan(row)
		if err != nil {
			return nil, fmt.Errorf("read row: %w", err)
		}
		out = append(out, v)
	}
	return out, translateError(rows.Err())
}

// queryRows runs a query and reads all of its rows.
func queryRows[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T], query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	return collectRows(rows, err, scan)
}
