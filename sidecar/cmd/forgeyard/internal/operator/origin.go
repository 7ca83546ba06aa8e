package operator

import (
	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// originColumns says whether a table has the columns of an origin. They are optional, because links are
// long and scripts read the last column.
type originColumns bool

func (w *originColumns) addFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP((*bool)(w), "wide", "w", false, "add who started each job, and the link to its page")
}

// writeHeader writes the titles of a table.
func (w originColumns) writeHeader(g *show.Grid, titles ...any) {
	if w {
		titles = append(titles, "BY", "LINK")
	}
	g.Row(titles...)
}

// writeRow writes the cells of a holder with this origin.
func (w originColumns) writeRow(g *show.Grid, o *pb.Origin, cells ...any) {
	if w {
		cells = append(cells, o.GetBy(), o.GetLink())
	}
	g.Row(cells...)
}

// writeOriginLines names the job of each waiter that has an origin.
func writeOriginLines(g *show.Grid, waiters []*pb.Waiting) {
	for _, w := range waiters {
		if origin := wire.FromOrigin(w.GetOrigin()).String(); origin != "" {
			g.Line("  the job of %s: %s", show.Holder(w.GetHolder()), origin)
		}
	}
}
