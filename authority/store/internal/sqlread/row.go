package sqlread

import "fmt"

// Row is the current row of a query result. Its method is not named Scan, so that the compiler
// rejects a driver's own row, which would skip the conversions.
type Row interface {
	// Decode works like Scan of database/sql, and may overwrite the elements of dest. It also fills
	// *time.Time (in UTC, and zero if the column holds no time), *time.Duration, *[]string and *[]int.
	Decode(dest ...any) error
}

// ScanFunc reads one row.
type ScanFunc[T any] func(Row) (T, error)

// ScanValue reads a row that has one column.
func ScanValue[T any](r Row) (v T, err error) {
	err = r.Decode(&v)
	return v, err
}

// scanAndParse reads a row whose only column is a text, and decodes it.
func scanAndParse[T any](r Row, decode func(string) (T, error)) (T, error) {
	body, err := ScanValue[string](r)
	if err != nil {
		var zero T
		return zero, err
	}
	return decode(body)
}

// wrapWithRowKey adds the key of a row to its error, so that an operator can find a corrupt row. The key is
// empty if the query itself has failed.
func wrapWithRowKey(kind, key string, err error) error {
	if err == nil || key == "" {
		return err
	}
	return fmt.Errorf("%s %s: %w", kind, key, err)
}

// FirstOrNil returns the first row of a result, or nil if it is empty.
func FirstOrNil[T any](rows []T, err error) (*T, error) {
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return &rows[0], nil
}

// FirstOrZero returns the first row of a result, or the zero value if it is empty.
func FirstOrZero[T any](rows []T, err error) (first T, _ error) {
	if err == nil && len(rows) > 0 {
		first = rows[0]
	}
	return first, err
}

// Count is a row that has a number for a key.
type Count[K comparable] struct {
	key K
	n   int
}

// IndexCounts returns the numbers of a result by their keys.
func IndexCounts[K comparable](rows []Count[K], err error) (map[K]int, error) {
	counts := make(map[K]int, len(rows))
	for _, row := range rows {
		counts[row.key] = row.n
	}
	return counts, err
}
