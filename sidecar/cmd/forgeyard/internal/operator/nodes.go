package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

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
	return makeListCommand(a, cmd, "nodes", r, pb.ConcurrencyServiceClient.ListNodes, func(g *show.Grid, list *pb.ListNodesResponse) {
		if *health {
			writeHealthRows(g, list.GetNodes())
		} else {
			writeNodeRows(g, list.GetNodes())
		}
	})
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

// nodeDecision is what an operator has decided about a node.
type nodeDecision struct {
	node    string
	tenants []string
	reason  string
}

// newNodeDecisionCommand is a command on one node that takes a reason.
func newNodeDecisionCommand(a *cli.App, use, short, long string, decide func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) error) *cobra.Command {
	var d nodeDecision
	cmd := &cobra.Command{Use: use + " <node>", Short: short, Long: long, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			d.node = args[0]
			return a.Authority(func(c pb.ConcurrencyServiceClient) error { return decide(cmd.Context(), c, d) })
		}}
	cmd.Flags().StringVar(&d.reason, "reason", "", "reason, shown to the node and in the audit log (required)")
	cmd.Flags().StringSliceVar(&d.tenants, "tenant", nil, "`tenants` of the node; needed when several tenants have a node of that name")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

func newRevokeNodeCommand(a *cli.App) *cobra.Command {
	early := false
	cmd := newNodeDecisionCommand(a, "revoke", "Disconnect a node, and reject its certificates", "Close the connections of a node, and reject its certificates and its enrolment. Its scopes become free when its leases have expired.",
		func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) error {
			if !early {
				if err := checkNodeIsKnown(ctx, c, d.node); err != nil {
					return err
				}
			}
			r, err := c.RevokeNode(ctx, &pb.RevokeNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			if err != nil {
				return err
			}
			if scopes := r.GetTwoPersonScopes(); len(scopes) > 0 {
				a.Say("warning: this ends leases whose force release requires two operators: %s. The audit log names you alone", strings.Join(scopes, ", "))
			}
			return a.Print(r, func(g *show.Grid) { writeNodeRemovalLine(g, d.node, "revoked", r.GetLeases(), r.GetSilentIn()) })
		})
	cmd.Flags().BoolVar(&early, "in-advance", false, "also revoke a node that has never connected")
	return cmd
}

// checkNodeIsKnown refuses the name of a node that has never connected, which is mostly a typing error.
func checkNodeIsKnown(ctx context.Context, c pb.ConcurrencyServiceClient, node string) error {
	list, err := c.ListNodes(ctx, &pb.ListNodesRequest{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list.GetNodes(), func(n *pb.Node) bool { return n.GetName() == node }) {
		return nil
	}
	return fmt.Errorf("node %s: not found: `forgeyard nodes` lists those that have connected; to revoke another one, add --in-advance", node)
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

func writeNodeRemovalLine(g *show.Grid, node, what string, leases int32, in *durationpb.Duration) {
	if leases == 0 {
		g.Line("%s is %s; it has no lease left to end", node, what)
		return
	}
	g.Line("%s is %s; leases that end: %d, the last one in %s", node, what, leases, show.Span(in))
}

func newRestoreNodeCommand(a *cli.App) *cobra.Command {
	return newNodeDecisionCommand(a, "restore", "Allow a revoked node to reconnect", "Allow a revoked node to reconnect with its current certificate. If that certificate may have been stolen, remove the node instead.",
		func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) error {
			r, err := c.RestoreNode(ctx, &pb.RestoreNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			if err != nil {
				return err
			}
			return a.Print(r, func(g *show.Grid) { g.Line("%s may reconnect", d.node) })
		})
}

func newRemoveNodeCommand(a *cli.App) *cobra.Command {
	const long = "Remove a node that no longer exists. Its certificates are rejected permanently, and a node with this name must enrol again. " +
		"After a data loss of the authority, no scope waits for its report any more, so check first what its jobs did."
	return newNodeDecisionCommand(a, "remove", "Remove a node that no longer exists", long,
		func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) error {
			r, err := c.RemoveNode(ctx, &pb.RemoveNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			if err != nil {
				return err
			}
			return a.Print(r, func(g *show.Grid) { writeNodeRemovalLine(g, d.node, "removed", r.GetLeases(), r.GetSilentIn()) })
		})
}
