package show

import (
	"io"

	"golang.org/x/sys/unix"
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
	size, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ)
	switch {
	case err != nil:
		return &Grid{}
	case size.Col == 0:
		return &Grid{Width: defaultWidth}
	}
	return &Grid{Width: max(int(size.Col), minWidth)}
}
