package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// timeOrNull stores the zero time as NULL.
func timeOrNull(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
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
