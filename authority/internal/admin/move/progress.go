package move

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// A line of progress follows each twentieth of the rows, within these bounds.
const (
	minRowsPerLine = 1000
	maxRowsPerLine = 100_000
)

// progress tells the operator how far a move is.
type progress struct {
	out           io.Writer
	copied, total int64
	rowsPerLine   int64
	escapes       map[string]int // changed texts, by TABLE.COLUMN
}

func newProgress(out io.Writer, copies []tableCopy) *progress {
	p := &progress{out: out, escapes: map[string]int{}}
	for _, c := range copies {
		p.total += c.from.Rows
	}
	p.rowsPerLine = min(max(p.total/20, minRowsPerLine), maxRowsPerLine)
	fmt.Fprintf(out, "copying %d rows of %d tables\n", p.total, len(copies))
	return p
}

func (p *progress) countRow(table string) {
	p.copied++
	if p.copied%p.rowsPerLine == 0 {
		fmt.Fprintf(p.out, "%3d%% %d rows, table %s\n", 100*p.copied/p.total, p.copied, table)
	}
}

func (p *progress) countEscape(c Column) { p.escapes[c.Table+"."+c.Name]++ }

func (p *progress) printEscapes() {
	for _, column := range slices.Sorted(maps.Keys(p.escapes)) {
		fmt.Fprintf(p.out, "warning: texts in %s with NUL or invalid UTF-8, which Postgres rejects: %d. "+
			"Those bytes are now written as \\xNN, and the file keeps the originals\n", column, p.escapes[column])
	}
	if len(p.escapes) > 0 {
		fmt.Fprintln(p.out, "warning: `forgeyard audit verify` reports an audit line with such a text as changed")
	}
}
