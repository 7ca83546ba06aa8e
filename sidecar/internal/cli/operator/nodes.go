package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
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
			writeHealth(g, list.GetNodes())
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
	g.Header("NODE", "STATE", "ALIVE", "CONNECTED VIA", "EXPIRES IN", "LEASES", "TTL", "SINCE", "CERTIFICATE UNTIL", "SOFTWARE", "TENANTS", "HEALTH", "LEASES END IN")
	g.RankColumns("NODE", "HEALTH", "STATE", "LEASES", "LEASES END IN", "CONNECTED VIA", "TENANTS", "SOFTWARE", "CERTIFICATE UNTIL")
	for _, n := range nodes {
		g.Row(n.GetName(), n.GetState(), show.Yes(n.GetAlive(), "yes", "no"), formatConnectedReplica(n), show.Span(n.GetExpiresIn()),
			n.GetLeases(), show.Span(n.GetTtl()), show.When(n.GetRegisteredAt()), show.When(n.GetCertificateExpiresAt()), n.GetSoftware(), strings.Join(n.GetTenants(), ","),
			n.GetHealth().GetCondition(), formatLeasesEnd(n))
	}
	for _, n := range nodes {
		if n.GetState() != "admitted" && n.GetReason() != "" {
			g.Line("%s was %s by %s on %s: %s", n.GetName(), n.GetState(), n.GetChangedBy(), show.When(n.GetChangedAt()), n.GetReason())
		}
	}
}

// formatConnectedReplica is the replica that the node is connected to.
func formatConnectedReplica(n *pb.Node) string {
	if !n.GetConnected() {
		return ""
	}
	return cmp.Or(n.GetVia(), "yes")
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
	// before is the node as it was listed before the decision, or nil.
	before *pb.Node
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
	cmd := &cobra.Command{
		Use:   use + " <node>",
		Short: short,
		Long:  long,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			d.node = args[0]
			return a.Authority(func(c pb.ConcurrencyServiceClient) error { return action.applyDecision(cmd.Context(), a, c, d) })
		},
	}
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
	var listed *pb.Node
	cmd := newNodeDecisionCommand(a, "revoke", "Disconnect a node, and reject its certificates", long, nodeAction{
		state: nodeRevoked,
		check: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) (err error) {
			switch {
			case inAdvance && isPattern(d.node):
				return cmdline.Usagef("--in-advance needs the name of a node: the pattern %q matches only nodes that have connected", d.node)
			case isPattern(d.node):
				return nil
			}
			listed, err = findListedNode(ctx, c, d)
			if inAdvance {
				return nil
			}
			return err
		},
		apply: func(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) (proto.Message, string, error) {
			r, err := c.RevokeNode(ctx, &pb.RevokeNodeRequest{Node: d.node, Tenants: d.tenants, Reason: d.reason})
			if scopes := r.GetTwoPersonScopes(); len(scopes) > 0 {
				a.Say("warning: this ends leases whose force release requires two operators: %s. The audit log names you alone", strings.Join(scopes, ", "))
			}
			if before := cmp.Or(d.before, listed); err == nil && before.GetState() == nodeRevoked {
				a.Say("%s was revoked already by %s on %s: %s. The audit log has your decision too",
					d.node, before.GetChangedBy(), show.When(before.GetChangedAt()), before.GetReason())
			}
			return r, describeEndedLeases(d.node, nodeRevoked, r.GetLeases(), r.GetSilentIn()), err
		},
		exclude: func(*pb.Node) string { return "" }, // a revocation that has failed halfway needs a retry
	})
	cmd.Flags().BoolVar(&inAdvance, "in-advance", false, "also revoke a node that has never connected")
	return cmd
}

// findListedNode returns the node that d means, or nil if it can mean several or none of those with its name. It
// refuses a name that is not listed, which is mostly a typing error.
func findListedNode(ctx context.Context, c pb.ConcurrencyServiceClient, d nodeDecision) (*pb.Node, error) {
	list, err := c.ListNodes(ctx, &pb.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	named := slices.DeleteFunc(list.GetNodes(), func(n *pb.Node) bool { return n.GetName() != d.node })
	if len(named) == 0 {
		return nil, fmt.Errorf("node %s: not found: `forgeyard nodes` lists those that have connected; to revoke another one, add --in-advance", d.node)
	}
	if meant := slices.DeleteFunc(named, d.hasOtherTenantThan); len(meant) == 1 {
		return meant[0], nil
	}
	return nil, nil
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

// isPattern reports whether a text stands for several nodes. No name has a *.
func isPattern(node string) bool { return strings.Contains(node, "*") }

// applyToMatches decides about each node by itself, so the audit log has exact names. It stops at the first
// error. Its output is the list of the nodes that it has changed, also then.
func (action nodeAction) applyToMatches(ctx context.Context, a *cli.App, c pb.ConcurrencyServiceClient, d nodeDecision) error {
	matches, err := action.findMatches(ctx, a, c, d)
	if err != nil {
		return err
	}
	changed := &pb.ListNodesResponse{}
	var lines []string
	var failure error
	for _, n := range matches {
		_, line, err := action.apply(ctx, c, nodeDecision{node: n.GetName(), tenants: n.GetTenants(), reason: d.reason, before: n})
		if err != nil {
			a.Say("stopped at node %s, after %d of %d. Run the command again for the others", n.GetName(), len(lines), len(matches))
			failure = err
			break
		}
		changed.Nodes = append(changed.Nodes, &pb.Node{Name: n.GetName(), Tenants: n.GetTenants(), State: action.state})
		lines = append(lines, line)
	}
	if len(lines) == 0 {
		return failure
	}
	changed.Total = int32(len(lines))
	return errors.Join(failure, a.Print(changed, func(g *show.Grid) {
		for _, line := range lines {
			g.Line("%s", line)
		}
	}))
}

// findMatches returns the nodes to decide about, and says which it leaves out. It fails if there are none.
func (action nodeAction) findMatches(ctx context.Context, a *cli.App, c pb.ConcurrencyServiceClient, d nodeDecision) ([]*pb.Node, error) {
	list, err := cli.ReadPages(ctx, cli.Pages{}, &pb.ListNodesRequest{}, c.ListNodes)
	if err != nil {
		return nil, err
	}
	var matches []*pb.Node
	excluded := map[string][]string{} // by the reason
	for _, n := range list.GetNodes() {
		if d.hasOtherTenantThan(n) || !scope.Match(d.node, n.GetName()) {
			continue
		}
		if why := action.exclude(n); why != "" {
			excluded[why] = append(excluded[why], n.GetName())
		} else {
			matches = append(matches, n)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(excluded)) {
		a.Say("left out, because %s: %s", why, formatNodeNames(excluded[why]))
	}
	switch {
	case len(matches) > 0:
		return matches, nil
	case len(excluded) > 0:
		return nil, fmt.Errorf("pattern %q: every node that it matches is left out, so nothing was changed", d.node)
	}
	return nil, fmt.Errorf("pattern %q matches no node, so nothing was changed. `forgeyard nodes` lists them", d.node)
}

// formatNodeNames shortens a long list.
func formatNodeNames(names []string) string {
	const shown = 20
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// readSilentNodes returns the nodes whose reports a scope waits for. It asks only if without has a pattern.
func readSilentNodes(ctx context.Context, c pb.ConcurrencyServiceClient, name string, without []string) ([]string, error) {
	if !slices.ContainsFunc(without, isPattern) {
		return nil, nil
	}
	got, err := c.GetEvidence(ctx, &pb.GetEvidenceRequest{Scope: name})
	return got.GetEvidence().GetSilentNodes(), err
}

// expandWithout replaces each pattern of --without by the silent nodes that it matches, and names them.
func expandWithout(a *cli.App, without, silent []string) ([]string, error) {
	silent = slices.Compact(slices.Sorted(slices.Values(silent)))
	var names []string
	for _, text := range without {
		if !isPattern(text) {
			names = append(names, text)
			continue
		}
		matches := slices.DeleteFunc(slices.Clone(silent), func(name string) bool { return !scope.Match(text, name) })
		if len(matches) == 0 {
			return nil, fmt.Errorf("--without %q matches no node whose report is missing, so nothing was changed. `forgeyard evidence SCOPE` names those nodes", text)
		}
		a.Say("--without %s matches %s", text, formatNodeNames(matches))
		names = append(names, matches...)
	}
	return names, nil
}
