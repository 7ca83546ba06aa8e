package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// completionTime is how long somebody who presses Tab waits at most.
const completionTime = time.Second

// Complete lets the shell complete scopes and fixed words, for a command and those
// below it.
func (a *App) Complete(c *cobra.Command) {
	if strings.Contains(c.Use, "<scope>") || strings.Contains(c.Use, "[scope]") {
		c.ValidArgsFunction = a.KnownScopes
	}
	words := func(all ...string) cobra.CompletionFunc {
		return cobra.FixedCompletions(all, cobra.ShellCompDirectiveNoFileComp)
	}
	for flag, known := range map[string]cobra.CompletionFunc{
		"scope":     a.KnownScopes,
		"mode":      words(modes()...),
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

func modes() []string {
	var out []string
	for _, m := range lease.Modes() {
		out = append(out, string(m))
	}
	return out
}

// KnownScopes are those that the authority has granted before. Without one there
// are none.
func (a *App) KnownScopes(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(c.Context(), completionTime)
	defer cancel()
	var out []string
	_ = a.Authority(func(api pb.ConcurrencyServiceClient) error {
		list, err := api.ListLeases(ctx, &pb.ListLeasesRequest{Ended: true})
		for _, l := range list.GetLeases() {
			out = append(out, l.GetLease().GetScope())
		}
		return err
	})
	slices.Sort(out)
	return slices.Compact(out), cobra.ShellCompDirectiveNoFileComp
}
