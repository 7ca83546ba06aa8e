package operator

import (
	"context"
	"fmt"
	"strings"

	"github.com/oklog/ulid/v2"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxPrintedNames is how many names of a group the end of a recovery prints.
const maxPrintedNames = 20

func endRecovery(ctx context.Context, a *cli.App, seen string) error {
	return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
		request := &pb.ReopenScopesRequest{CommandId: ulid.Make().String(), Seen: seen, EndRecovery: true}
		got, err := pb.NewBlockedServiceClient(conn).ReopenScopes(ctx, request)
		if err != nil {
			return err
		}
		return a.Print(got, func(g *show.Grid) { writeRecoveryEnd(g, got.GetRecoveryEnd()) })
	})
}

// writeRecoveryEnd says what opens.
func writeRecoveryEnd(g *show.Grid, end *pb.RecoveryEnd) {
	if !end.GetWasNeeded() {
		g.Line("%s", end.GetUnchanged())
		return
	}
	g.Line("the recovery has ended: every idle or new scope opens when the nodes of its tenant have reported")
	writeNames(g, "blocked scopes that open then too", end.GetOpening())
	writeNames(g, "scopes that open after their reset", end.GetResetting())
	writeNames(g, "scopes that stay closed for now, see `forgeyard blocked`", end.GetStaying())
	nodes := end.GetSilentNodes()
	writeNames(g, "nodes that have not reported yet", &pb.ScopeNames{Names: nodes, Total: int32(len(nodes))})
}

// writeNames writes nothing for an empty group.
func writeNames(g *show.Grid, title string, group *pb.ScopeNames) {
	names := group.GetNames()
	if len(names) == 0 {
		return
	}
	names = names[:min(len(names), maxPrintedNames)]
	text := strings.Join(names, ", ")
	if more := int(group.GetTotal()) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	g.Line("%s: %s", title, text)
}

// describeRecovery returns what a data loss keeps closed beside the counted scopes, or "".
func describeRecovery(status *pb.GetStatusResponse) string {
	switch {
	case status.GetRecoveryNeedsOperator():
		return "the database was restored: idle and new scopes are closed too, until an operator reopens them or ends the recovery"
	case status.GetIdleScopesClosed():
		return "the database has lost data: idle and new scopes are closed too, until the nodes of their tenant have reported"
	}
	return ""
}
