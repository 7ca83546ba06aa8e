package show

import (
	"io"
	"strings"
	"unicode/utf8"
)

// TableStream writes one table to a pipe in parts, so that it keeps no rows. A column is as wide as its
// widest cell so far.
type TableStream struct {
	widths []int
	notes  Grid // the lines that follow the table
}

// WritePart writes the rows of g. Only the first part has its header written.
func (s *TableStream) WritePart(out io.Writer, g *Grid) error {
	isFirst := s.widths == nil
	var rows [][]string
	for _, l := range g.lines {
		if l.cells == nil {
			s.notes.lines = append(s.notes.lines, l)
		} else if isFirst || !l.isHeader {
			rows = append(rows, l.cells)
			s.widenColumns(l.cells)
		}
	}
	var text strings.Builder
	for _, cells := range rows {
		last := len(cells) - 1
		for i, cell := range cells[:last] {
			padding := strings.Repeat(" ", s.widths[i]-utf8.RuneCountInString(cell))
			text.WriteString(cell + padding + gap)
		}
		text.WriteString(cells[last] + "\n")
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func (s *TableStream) widenColumns(cells []string) {
	for i, cell := range cells {
		if i == len(s.widths) {
			s.widths = append(s.widths, 0)
		}
		s.widths[i] = max(s.widths[i], utf8.RuneCountInString(cell))
	}
}

// WriteNotes writes the lines of all parts that are no rows.
func (s *TableStream) WriteNotes(out io.Writer) error { return s.notes.Write(out) }
