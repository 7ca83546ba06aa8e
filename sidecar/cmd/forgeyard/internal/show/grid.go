package show

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/forgeyard/concurrency/shared/plaintext"
)

// Grid is lines of cells; columns are aligned.
type Grid struct{ Lines []string }

// Row adds a line of cells. An empty cell is shown as a dash.
func (g *Grid) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		texts[i] = plaintext.Visible(fmt.Sprint(c))
		if texts[i] == "" {
			texts[i] = "-"
		}
	}
	g.Lines = append(g.Lines, strings.Join(texts, "\t"))
}

// Line is a line that is not part of the columns.
func (g *Grid) Line(format string, args ...any) {
	g.Lines = append(g.Lines, fmt.Sprintf(format, escapeArgs(args)...))
}

// escapeArgs returns args with every value as plaintext.Visible shows it, whatever its type. Users
// choose names and reasons, and must not write lines or columns of ours with them.
func escapeArgs(args []any) []any {
	out := slices.Clone(args)
	for i, arg := range out {
		text := fmt.Sprint(arg)
		if shown := plaintext.Visible(text); shown != text {
			out[i] = shown
		}
	}
	return out
}

// Write prints the lines with their columns aligned.
func (g *Grid) Write(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, l := range g.Lines {
		fmt.Fprintln(w, l)
	}
	return w.Flush()
}
