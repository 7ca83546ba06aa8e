package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// completionTimeout is how long somebody who presses Tab waits at most.
const completionTimeout = time.Second

// Complete lets the shell complete scopes, nodes and fixed words, for a command and those
// below it.
func (a *App) Complete(c *cobra.Command) {
	if strings.Contains(c.Use, "<scope>") || strings.Contains(c.Use, "[scope]") {
		c.ValidArgsFunction = a.CompleteScopes
	}
	if strings.Contains(c.Use, "<node>") {
		c.ValidArgsFunction = a.completeNodes
	}
	words := func(all ...string) cobra.CompletionFunc {
		return cobra.FixedCompletions(all, cobra.ShellCompDirectiveNoFileComp)
	}
	for flag, known := range map[string]cobra.CompletionFunc{
		"scope":     a.CompleteScopes,
		"node":      a.completeNodes,
		"mode":      words(modeNames()...),
		"operation": words("deploy", string(lease.OpRollback), string(lease.OpDestroy), string(lease.OpPublish), string(lease.OpMigration)),
		"output":    words(TableFormat, jsonFormat, yamlFormat),
	} {
		if c.Flags().Lookup(flag) != nil || c.PersistentFlags().Lookup(flag) != nil {
			_ = c.RegisterFlagCompletionFunc(flag, known) // fails for a flag that has one
		}
	}
	for _, sub := range c.Commands() {
		a.Complete(sub)
	}
}

func modeNames() []string {
	var out []string
	for _, m := range lease.Modes() {
		out = append(out, string(m))
	}
	return out
}

// CompleteScopes returns the scopes with this beginning that are held or closed, or were granted
// lately. Without an authority there are none.
func (a *App) CompleteScopes(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeFromAuthority(c, prefix, func(ctx context.Context, api pb.ConcurrencyServiceClient) (names []string) {
		closed, _ := api.ListBlocked(ctx, &pb.ListBlockedRequest{})
		for _, s := range closed.GetScopes() {
			names = append(names, s.GetScope())
		}
		pattern := prefix + "*"
		for _, ended := range []bool{false, true} { // a long history may time out
			list, err := api.ListLeases(ctx, &pb.ListLeasesRequest{Scope: pattern, Ended: ended})
			if status.Code(err) == codes.InvalidArgument { // the tenant is incomplete, or the authority takes no pattern
				pattern = ""
				list, _ = api.ListLeases(ctx, &pb.ListLeasesRequest{Ended: ended})
			}
			for _, l := range list.GetLeases() {
				names = append(names, l.GetLease().GetScope())
			}
		}
		return names
	})
}

func (a *App) completeNodes(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeFromAuthority(c, prefix, func(ctx context.Context, api pb.ConcurrencyServiceClient) (names []string) {
		list, _ := api.ListNodes(ctx, &pb.ListNodesRequest{})
		for _, n := range list.GetNodes() {
			names = append(names, n.GetName())
		}
		return names
	})
}

// completeFromAuthority returns the names with this prefix that list finds in time. It drops
// errors, because a shell cannot show them.
func (a *App) completeFromAuthority(c *cobra.Command, prefix string, list func(context.Context, pb.ConcurrencyServiceClient) []string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
	defer cancel()
	var names []string
	_ = a.Authority(func(api pb.ConcurrencyServiceClient) error {
		names = slices.DeleteFunc(list(ctx, api), func(name string) bool { return !strings.HasPrefix(name, prefix) })
		return nil
	})
	slices.Sort(names)
	return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
}
