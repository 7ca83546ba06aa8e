package sqlread

import "strings"

// ColumnFlags say how the stores treat a column. They can be combined.
type ColumnFlags int

// The flags of a column.
const (
	Fixed    ColumnFlags = 0      // written only by the insert
	Updated  ColumnFlags = 1 << 0 // also written by an update
	Derived  ColumnFlags = 1 << 1 // computed from other columns for an index, and never read back
	Required ColumnFlags = 1 << 2 // a time that is never NULL; of other times, the zero time is NULL
)

// Column is one column of a table whose rows have the type W.
type Column[W any] struct {
	Name  string
	Flags ColumnFlags
	// Field returns a pointer to the value: to a string, bool, int, int64, uint64, epoch.Generation,
	// time.Time, time.Duration, []byte, []int or []string.
	Field func(*W) any
}

// Has reports whether the column has the flag.
func (c Column[W]) Has(flag ColumnFlags) bool { return c.Flags&flag != 0 }

// Table lists the columns of a record R once, for reading, inserting and updating. W is the record with
// the values that need a conversion. Queries are constants, so each table also has a constant with the
// names that it reads, such as LeaseColumns. A test compares the two.
type Table[R, W any] struct {
	Name    string
	Columns []Column[W] // in the order of the arguments of the Postgres function that writes them
	ToRow   func(*R) W
	fromRow func(*W) (R, error)
}

// Join returns one text for each column, separated by commas. position counts from 1. It leaves out the
// columns for which format returns "".
func (t Table[R, W]) Join(format func(position int, c Column[W]) string) string {
	var texts []string
	for i, c := range t.Columns {
		if text := format(i+1, c); text != "" {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, ", ")
}

// Names returns the names of all columns.
func (t Table[R, W]) Names() string {
	return t.Join(func(_ int, c Column[W]) string { return c.Name })
}

// Upsert returns the statement that inserts the rows of source, which has all columns in their order. Of
// a row that exists it writes the Updated columns. The caller may append a WHERE clause for those.
func (t Table[R, W]) Upsert(source string) string {
	assignments := t.Join(func(_ int, c Column[W]) string {
		if !c.Has(Updated) {
			return ""
		}
		return c.Name + " = excluded." + c.Name
	})
	return "INSERT INTO " + t.Name + " (" + t.Names() + ") " + source + " ON CONFLICT (id) DO UPDATE SET " + assignments
}

// rowBuffer is what a row is decoded into. The row and the list of its fields escape to the driver,
// so each row with a buffer of its own leaves twice its size as garbage.
type rowBuffer[W any] struct {
	row  W
	dest []any
}

// scan reads the columns that are not Derived, and those after them into more.
func (t Table[R, W]) scan(r Row, more ...any) (R, error) {
	return t.scanInto(new(rowBuffer[W]), r, more)
}

// newScanner returns a function that decodes all rows into one buffer. It is not safe for concurrent use.
func (t Table[R, W]) newScanner() ScanFunc[R] {
	b := new(rowBuffer[W])
	return func(r Row) (R, error) {
		var zero W
		b.row = zero // a driver may decode into the slices that the last result shares
		return t.scanInto(b, r, nil)
	}
}

func (t Table[R, W]) scanInto(b *rowBuffer[W], r Row, more []any) (record R, err error) {
	if b.dest == nil {
		b.dest = make([]any, 0, len(t.Columns)+len(more))
	}
	b.dest = b.dest[:0]
	for _, c := range t.Columns {
		if !c.Has(Derived) {
			b.dest = append(b.dest, c.Field(&b.row))
		}
	}
	if err = r.Decode(append(b.dest, more...)...); err == nil {
		record, err = t.fromRow(&b.row)
	}
	if err != nil {
		return record, wrapWithRowKey(t.Name, t.rowKey(&b.row), err)
	}
	return record, nil
}

// rowKey returns the id or name of a row, as far as it was read.
func (t Table[R, W]) rowKey(row *W) string {
	for _, c := range t.Columns {
		if key, isText := c.Field(row).(*string); isText && (c.Name == "id" || c.Name == "name") {
			return *key
		}
	}
	return ""
}
