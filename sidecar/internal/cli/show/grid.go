package show

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"golang.org/x/term"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Grid is tables and the lines between them. In a pipe each row is one line, because scripts read it.
type Grid struct {
	// Width is the number of columns of the terminal, or 0 if the output is no terminal.
	Width int
	// HasMoreRows is true for a part of a TableStream that is not the last one.
	HasMoreRows bool

	lines []line
}

// line is a row of a table if it has cells, and otherwise a text.
type line struct {
	text     string
	cells    []string
	isHeader bool
	jobs     []string // shown below the row, on a terminal only

	// ranking has the arguments of RankColumns. Only a header has it.
	ranking []string
}

// emptyCell stands for a cell without a value.
const emptyCell = "-"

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

// IsTerminal reports whether a user reads the grid on a terminal.
func (g *Grid) IsTerminal() bool { return g.Width > 0 }

// Header begins a table with these titles. Put the columns that matter most first: a narrow terminal
// moves the last ones below the row.
func (g *Grid) Header(titles ...any) {
	g.Row(titles...)
	g.lines[len(g.lines)-1].isHeader = true
}

// RankColumns follows Header, and gives each row of that table one line on a terminal. The columns with these
// titles come first there. The first two always stay, and any other is left out if it does not fit.
func (g *Grid) RankColumns(titles ...string) {
	g.lines[len(g.lines)-1].ranking = titles
}

// Row adds a line of cells. An empty cell is shown as a dash. Rows without a Header are names with their values.
func (g *Grid) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = g.formatCell(cell)
	}
	g.lines = append(g.lines, line{cells: texts})
}

func (g *Grid) formatCell(cell any) string {
	e, isEpoch := cell.(epoch.Epoch)
	if isEpoch && g.IsTerminal() {
		return FormatShortEpoch(e)
	}
	text := safetext.Visible(fmt.Sprint(cell))
	if text == "" {
		return emptyCell
	}
	return g.adaptEpochs(text)
}

// Job says below the last row whose job it is. Only a terminal shows that.
func (g *Grid) Job(o *pb.Origin) {
	row := &g.lines[len(g.lines)-1]
	job := safetext.Visible(wire.FromOrigin(o).String())
	if job != "" && !slices.Contains(row.jobs, job) {
		row.jobs = append(row.jobs, job)
	}
}

// Line is a line that is not part of the columns. It stays in one piece.
func (g *Grid) Line(format string, args ...any) {
	text := fmt.Sprintf(format, escapeArgs(args)...)
	g.lines = append(g.lines, line{text: g.adaptEpochs(text)})
}

// Paragraph is a Line that a terminal breaks between words. Further lines are indented as far as prefix reaches.
func (g *Grid) Paragraph(prefix, text string) {
	if !g.IsTerminal() {
		g.Line("%s%s", prefix, text)
		return
	}
	pieces := splitPieces(ShortenEpochs(safetext.Visible(text)))
	for _, wrapped := range wrapPieces(prefix, pieces, len(prefix), g.Width) {
		g.lines = append(g.lines, line{text: wrapped})
	}
}

func (g *Grid) adaptEpochs(text string) string {
	if g.IsTerminal() {
		return ShortenEpochs(text)
	}
	return text
}

// escapeArgs returns args with every value as safetext.Visible shows it, whatever its type. Users
// choose names and reasons, and must not write lines or columns of ours with them.
func escapeArgs(args []any) []any {
	out := slices.Clone(args)
	for i, arg := range out {
		text := fmt.Sprint(arg)
		shown := safetext.Visible(text)
		if shown != text {
			out[i] = shown
		}
	}
	return out
}

// Lines returns the lines for a pipe, with a tab between two cells.
func (g *Grid) Lines() []string {
	var out []string
	for _, l := range g.lines {
		out = append(out, l.text+strings.Join(l.cells, "\t"))
	}
	return out
}

// Write prints the lines with their columns aligned.
func (g *Grid) Write(out io.Writer) error {
	if g.IsTerminal() {
		_, err := io.WriteString(out, fitLines(g.lines, g.Width))
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, len(gap), ' ', 0)
	for _, l := range g.Lines() {
		fmt.Fprintln(w, l)
	}
	return w.Flush()
}
