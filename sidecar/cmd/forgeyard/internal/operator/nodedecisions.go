package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// The states of a node, as the authority lists them.
const (
	nodeAdmitted = "admitted"
	nodeRevoked  = "revoked"
	nodeRemoved  = "removed"
)

// nodeDecision is what an operator has decided about a node, or about those that match a pattern.
type nodeDecision struct {
	node    string
	tenants []string
	reason  string
}

// nodeAction is one kind of decision.
type nodeAction struct {
	state string // of a node afterwards
	// check can reject a decision before anything is sent. It may be nil.
	check func(context.Context, pb.ConcurrencyServiceClient, nodeDecision) error
	// apply returns the response for one node, and a line that describes it.
	apply func(context.Context, pb.ConcurrencyServiceClient, nodeDecision) (proto.Message, string, error)
	// exclude says why a pattern leaves a node out, or returns "".
	exclude func(*pb.Node) string
}

// newNodeDecisionCommand is a command on a node or a pattern that takes a reason.
func newNodeDecisionCommand(a *cli.App, use, short, long string, action nodeAction) *cobra.Command {
	var d nodeDecision
	cmd := &cobra.Command{Use: use + " <node>", Short: short, Long: long, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			d.node = args[0]
			return a.Authority(func(c pb.ConcurrencyServiceClient) error { return action.applyDecision(cmd.Context(), a, c, d) })
		}}
	cmd.Flags().StringVar(&d.reason, "reason", "", "reason, shown to the node and in the audit log (required)")
	cmd.Flags().StringSliceVar(&d.tenants, "tenant", nil, "`tenants` of the node; needed when several tenants have a node of that name")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

func (action nodeAction) applyDecision(ctx context.Context, a *cli.App, c pb.ConcurrencyServiceClient, d nodeDecision) error {
	if action.check != nil {
		if err := action.check(ctx, c, d); err != nil {
			return err
		}
	}
	if isPattern(d.node) {
		return action.applyToMatches(ctx, a, c, d)
	}
	response, line, err := action.apply(ctx, c, d)
	if err != nil {
		return err
	}
	return a.Print(response, func(g *show.Grid) { g.Line("%s", line) })
}

func newRevokeNodeCommand(a *cli.App) *cobra.Command {
	const long = "Close the connections of a node, and reject its certificates and its enrolment. Its scopes become free when its leases have expired.\n\n" +
		"A pattern such as 'lab-*' revokes the nodes that are listed now. It does not reject nodes that join later."
	inAdvance := false
	cmd := newNodeDecisionCommand(a, "revoke", "Disconnect a node, and reject its certificates", long, nodeAction{
		state: nodeRevoked,
		check: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) error {
			switch {
			case inAdvance && isPattern(d.node):
				return cmdline.Usagef("--in-advance needs the name of a node: the pattern %q matches only nodes that have connected", d.node)
			case inAdvance, isPattern(d.node):
				return nil
			}
			return checkNodeIsKnown(ctx, c, d.node)
		},
		apply: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) (proto.Message, string, error) {
			r, err := c.RevokeNode(ctx, &pb.RevokeNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			if scopes := r.GetTwoPersonScopes(); len(scopes) > 0 {
				a.Say("warning: this ends leases whose force release requires two operators: %s. The audit log names you alone", strings.Join(scopes, ", "))
			}
			return r, describeEndedLeases(d.node, nodeRevoked, r.GetLeases(), r.GetSilentIn()), err
		},
		exclude: func(*pb.Node) string { return "" }, // a revocation that has failed halfway needs a retry
	})
	cmd.Flags().BoolVar(&inAdvance, "in-advance", false, "also revoke a node that has never connected")
	return cmd
}

// checkNodeIsKnown refuses the name of a node that is not listed, which is mostly a typing error.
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

func describeEndedLeases(node, state string, leases int32, in *durationpb.Duration) string {
	if leases == 0 {
		return fmt.Sprintf("%s is %s; it has no lease left to end", node, state)
	}
	return fmt.Sprintf("%s is %s; leases that end: %d, the last one in %s", node, state, leases, show.Span(in))
}

func newRestoreNodeCommand(a *cli.App) *cobra.Command {
	const long = "Allow a revoked node to reconnect with its current certificate. If that certificate may have been stolen, remove the node instead. " +
		"A node that was removed must enrol again with a new join token, also if it was revoked since.\n\n" +
		"A pattern such as 'lab-*' restores only revoked nodes."
	wasRemoved := false
	return newNodeDecisionCommand(a, "restore", "Allow a revoked node to reconnect", long, nodeAction{
		state: nodeAdmitted,
		check: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) error {
			if isPattern(d.node) {
				return nil
			}
			list, err := cli.ReadPages(ctx, cli.Pages{}, &pb.ListNodesRequest{}, c.ListNodes)
			if status.Code(err) == codes.PermissionDenied {
				return nil // the decision names the role that it needs
			}
			wasRemoved = isListedAsRemoved(list.GetNodes(), d)
			return err
		},
		apply: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) (proto.Message, string, error) {
			r, err := c.RestoreNode(ctx, &pb.RestoreNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			return r, describeRestoredNode(d.node, wasRemoved), err
		},
		exclude: func(n *pb.Node) string { return show.Yes(n.GetState() == nodeRevoked, "", "not revoked") },
	})
}

// isListedAsRemoved reports whether d means a node, and every node that it can mean is removed.
func isListedAsRemoved(nodes []*pb.Node, d nodeDecision) bool {
	found := false
	for _, n := range nodes {
		if n.GetName() != d.node || d.hasOtherTenantThan(n) {
			continue
		}
		if n.GetState() != nodeRemoved {
			return false
		}
		found = true
	}
	return found
}

func (d nodeDecision) hasOtherTenantThan(n *pb.Node) bool {
	return slices.ContainsFunc(d.tenants, func(t string) bool { return !slices.Contains(n.GetTenants(), t) })
}

// describeRestoredNode makes no promise for a revoked node, because the list does not show an earlier removal.
func describeRestoredNode(node string, wasRemoved bool) string {
	if wasRemoved {
		return node + " was removed, so its certificates stay rejected. Enrol it again with a new join token: forgeyard token create --tenant TENANT"
	}
	return node + " may reconnect, unless its certificate is from before a removal"
}

func newRemoveNodeCommand(a *cli.App) *cobra.Command {
	const long = "Remove a node that no longer exists. Its certificates are rejected permanently, and a node with this name must enrol again. " +
		"After a data loss of the authority, no scope waits for its report any more, so check first what its jobs did.\n\n" +
		"A pattern such as 'lab-*' leaves out nodes that are alive or revoked."
	return newNodeDecisionCommand(a, "remove", "Remove a node that no longer exists", long, nodeAction{
		state: nodeRemoved,
		apply: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) (proto.Message, string, error) {
			r, err := c.RemoveNode(ctx, &pb.RemoveNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			return r, describeEndedLeases(d.node, nodeRemoved, r.GetLeases(), r.GetSilentIn()), err
		},
		exclude: describeWhyNotRemoved,
	})
}

// describeWhyNotRemoved keeps a pattern from lifting a revocation: the name of a removed node can enrol again.
func describeWhyNotRemoved(n *pb.Node) string {
	switch {
	case n.GetState() == nodeRevoked:
		return nodeRevoked
	case n.GetAlive(), n.GetConnected():
		return "alive"
	case n.GetState() == nodeRemoved && n.GetSession() == "":
		return "removed already"
	}
	return ""
}
