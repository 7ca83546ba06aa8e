package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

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
		_, line, err := action.apply(ctx, c, nodeDecision{node: n.GetName(), tenants: n.GetTenants(), reason: d.reason})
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
