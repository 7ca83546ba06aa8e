package sqlread

// rowBuffer is what a row is decoded into. A record and the list of its fields escape to the driver,
// so each row with a buffer of its own leaves twice its size as garbage.
type rowBuffer[T any] struct {
	record T
	dest   []any
}

// decode is Row.Decode with a list that is reused.
func (b *rowBuffer[T]) decode(r Row, dest ...any) error {
	b.dest = append(b.dest[:0], dest...)
	return r.Decode(b.dest...)
}

// withOneBuffer returns a function that decodes all rows into one buffer. It is not safe for
// concurrent use.
func withOneBuffer[T any](scan func(*rowBuffer[T], Row) (T, error)) ScanFunc[T] {
	b := new(rowBuffer[T])
	return func(r Row) (T, error) {
		var zero T
		b.record = zero // a driver may decode into the slices that the last result shares
		return scan(b, r)
	}
}
