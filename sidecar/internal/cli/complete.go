package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// completionTimeout is how long somebody who presses Tab waits at most.
const completionTimeout = time.Second

// Complete lets the shell complete the arguments and flags of a command and those below it. It offers
// file names only where a file is meant.
func (a *App) Complete(c *cobra.Command) {
	c.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	if c.ValidArgsFunction == nil {
		c.ValidArgsFunction = a.argumentCompletion(c)
	}
	register := func(f *pflag.Flag) {
		if complete := a.flagCompletion(f); complete != nil {
			_ = c.RegisterFlagCompletionFunc(f.Name, complete) // fails for a flag that has one
		}
	}
	c.Flags().VisitAll(register)
	c.PersistentFlags().VisitAll(register)
	for _, sub := range c.Commands() {
		a.Complete(sub)
	}
}

// argumentCompletion chooses by the usage line. It returns nil if there is nothing to offer.
func (a *App) argumentCompletion(c *cobra.Command) cobra.CompletionFunc {
	switch {
	case hasScopePlaceholder(c):
		return a.CompleteScopes
	case firstPlaceholder(c) == "node":
		return a.completeNodes
	case firstPlaceholder(c) == "file", strings.Contains(c.Use, "COMMAND"):
		return completeFiles
	}
	return nil
}

// flagCompletion chooses by the name of a flag, or by what its help calls the value. It returns nil if
// there is nothing to offer.
func (a *App) flagCompletion(f *pflag.Flag) cobra.CompletionFunc {
	switch f.Name {
	case scopeFlag:
		return a.CompleteScopes
	case "node":
		return a.completeNodes
	case "mode":
		return fixedWords(lease.Modes()...)
	case "operation":
		return fixedWords("deploy", lease.OpRollback, lease.OpDestroy, lease.OpPublish, lease.OpMigration)
	case "output":
		return fixedWords(TableFormat, jsonFormat, yamlFormat)
	case "config", "socket", "marks":
		return completeFiles
	}
	value, _ := pflag.UnquoteUsage(f)
	isPath := slices.Contains([]string{"file", "directory", "command"}, value)
	if isPath || strings.HasSuffix(f.Name, "-file") || strings.HasSuffix(f.Name, "-dir") {
		return completeFiles
	}
	return nil
}

// CompleteWords makes the shell offer these values for a flag of the command, and no others.
func CompleteWords[Word ~string](c *cobra.Command, flag string, words ...Word) {
	_ = c.RegisterFlagCompletionFunc(flag, fixedWords(words...)) // fails for a flag that is not there
}

func fixedWords[Word ~string](words ...Word) cobra.CompletionFunc {
	var texts []string
	for _, word := range words {
		texts = append(texts, string(word))
	}
	return cobra.FixedCompletions(texts, cobra.ShellCompDirectiveNoFileComp)
}

func completeFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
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
			list, err := api.ListLeases(ctx, &pb.ListLeasesRequest{Scope: pattern, Ended: ended, SkipTotal: true})
			if status.Code(err) == codes.InvalidArgument { // the tenant is incomplete, or the authority takes no pattern
				pattern = ""
				list, _ = api.ListLeases(ctx, &pb.ListLeasesRequest{Ended: ended, SkipTotal: true})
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
