package sites

import (
	"context"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// writeClosedScopes names the scopes of a pattern that opening its domains leaves closed. The decision is made
// by then, so a failure to list them does not fail the command.
func (c client) writeClosedScopes(ctx context.Context, g *show.Grid, pattern string) {
	const listed = 20
	list, err := pb.NewConcurrencyServiceClient(c.conn).ListBlocked(ctx, &pb.ListBlockedRequest{Scope: pattern, Limit: listed})
	if err != nil {
		g.Line("Scopes that were blocked at the other site stay blocked. They cannot be listed now (%s), so run: forgeyard blocked", show.FormatError(err))
		return
	}
	writeClosedScopeRows(g, list.GetScopes(), list.GetTotal())
}

func writeClosedScopeRows(g *show.Grid, first []*pb.ClosedState, total int32) {
	if len(first) == 0 {
		return
	}
	g.Line("These scopes stay closed although their domain is opened:")
	for _, s := range first {
		g.Line("  %s: %s", s.GetScope(), s.GetReason())
	}
	if more := int(total) - len(first); more > 0 {
		g.Line("  and %d more", more)
	}
	g.Line("Check each at its provider, and reopen it. After the takeover, `forgeyard blocked` lists them.")
}
