package show

import (
	"io"

	"golang.org/x/term"
)

const (
	// defaultWidth is for a terminal that does not know its size, as that of `docker run -t` in a job.
	defaultWidth = 100
	// minWidth leaves room for a value beside the longest name.
	minWidth = 40
)

// NewGrid returns an empty grid that fits out, if that is a terminal.
func NewGrid(out io.Writer) *Grid {
	file, isFile := out.(interface{ Fd() uintptr })
	if !isFile {
		return &Grid{}
	}
	columns, _, err := term.GetSize(int(file.Fd()))
	switch {
	case err != nil:
		return &Grid{}
	case columns == 0:
		return &Grid{Width: defaultWidth}
	}
	return &Grid{Width: max(columns, minWidth)}
}
