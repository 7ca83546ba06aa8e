package operator

import (
	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// wide says whether a table has the columns of an origin. They are optional, because links are
// long and scripts read the last column.
type wide bool

func (w *wide) declare(cmd *cobra.Command) {
	cmd.Flags().BoolVarP((*bool)(w), "wide", "w", false, "add who started each job, and the link to its page")
}

// head writes the titles of a table.
func (w wide) head(g *show.Grid, titles ...any) {
	if w {
		titles = append(titles, "BY", "LINK")
	}
	g.Row(titles...)
}

// row writes the cells of a holder with this origin.
func (w wide) row(g *show.Grid, o *pb.Origin, cells ...any) {
	if w {
		cells = append(cells, o.GetBy(), o.GetLink())
	}
	g.Row(cells...)
}

// originLines names the job of each waiter that has an origin.
func originLines(g *show.Grid, waiters []*pb.Waiting) {
	for _, w := range waiters {
		if origin := wire.FromOrigin(w.GetOrigin()).String(); origin != "" {
			g.Line("  the job of %s: %s", show.Holder(w.GetHolder()), origin)
		}
	}
}
