package operator

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newNodesCommand(a *cli.App) *cobra.Command {
	r := &pb.ListNodesRequest{}
	cmd := &cobra.Command{Use: "nodes", Short: "List nodes with their sessions and certificates"}
	cmd.Flags().StringVarP(&r.Q, "search", "q", "", "only nodes with this text in name, tenants, software or replica")
	health := cmd.Flags().Bool("health", false, "show the health of each node's heartbeats, worst first")
	cmd.AddCommand(newRevokeNodeCommand(a), newRestoreNodeCommand(a), newRemoveNodeCommand(a))
	listNodes := func(c pb.ConcurrencyServiceClient, ctx context.Context, r *pb.ListNodesRequest, _ ...grpc.CallOption) (*pb.ListNodesResponse, error) {
		if cmd.Flags().Lookup("limit").Value.String() == "0" {
			return listAllNodes(ctx, c, r)
		}
		return c.ListNodes(ctx, r)
	}
	return makeListCommand(a, cmd, "nodes", r, listNodes, func(g *show.Grid, list *pb.ListNodesResponse) {
		if *health {
			writeHealthRows(g, list.GetNodes())
		} else {
			writeNodeRows(g, list.GetNodes())
		}
	})
}

// listAllNodes asks for all remaining rows in one response, because the authority reads every node for each
// page. It returns only the page that r asks for if that response is too large.
func listAllNodes(ctx context.Context, c pb.ConcurrencyServiceClient, r *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	list, err := c.ListNodes(ctx, &pb.ListNodesRequest{Q: r.GetQ(), PageToken: r.GetPageToken()})
	if status.Code(err) == codes.ResourceExhausted {
		return c.ListNodes(ctx, r)
	}
	return list, err
}

func writeNodeRows(g *show.Grid, nodes []*pb.Node) {
	g.Row("NODE", "STATE", "ALIVE", "CONNECTED VIA", "EXPIRES IN", "LEASES", "TTL", "SINCE", "CERTIFICATE UNTIL", "SOFTWARE", "TENANTS", "HEALTH")
	for _, n := range nodes {
		g.Row(n.GetName(), n.GetState(), show.Yes(n.GetAlive(), "yes", "no"), formatConnectedReplica(n), show.Span(n.GetExpiresIn()),
			n.GetLeases(), show.Span(n.GetTtl()), show.When(n.GetRegisteredAt()), show.When(n.GetCertificateExpiresAt()), n.GetSoftware(), strings.Join(n.GetTenants(), ","),
			n.GetHealth().GetCondition())
	}
	for _, n := range nodes {
		if n.GetState() != "admitted" && n.GetReason() != "" {
			g.Line("%s was %s by %s on %s: %s", n.GetName(), n.GetState(), n.GetChangedBy(), show.When(n.GetChangedAt()), n.GetReason())
		}
	}
}

// formatConnectedReplica is the replica that the node is connected to.
func formatConnectedReplica(n *pb.Node) string {
	switch {
	case !n.GetConnected():
		return "-"
	case n.GetVia() == "":
		return "yes" // an authority of an earlier version
	}
	return n.GetVia()
}

// warnIfTenantHasNoNode reports a scope or pattern whose tenant has no node, while other tenants have some.
func warnIfTenantHasNoNode(a *cli.App, ctx context.Context, c pb.ConcurrencyServiceClient, on string) {
	tenant, _, _ := strings.Cut(on, "/")
	list, err := c.ListNodes(ctx, &pb.ListNodesRequest{})
	if err != nil {
		return // the reservation is made, and this is only a hint
	}
	var known []string
	for _, n := range list.GetNodes() {
		known = append(known, n.GetTenants()...)
	}
	if len(known) > 0 && !slices.Contains(known, tenant) {
		a.Say("%s: no node of the tenant %s has ever connected; check the spelling", on, tenant)
	}
}
