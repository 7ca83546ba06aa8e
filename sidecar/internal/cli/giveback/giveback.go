//go:build linux

package giveback

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

const help = `Give back the scopes that a pipeline has kept with ` + "`forgeyard run --keep-for`" + `.

Run it when the pipeline is cancelled or its approval is refused, on any machine that may
acquire the scopes. It also ends the keeps of the parts of the lineage, such as
pipeline-77/eu. A job of the pipeline that runs or waits is not ended, but keeps nothing.

Exit codes: 0 also if nothing was kept, 116 if the sidecar or the authority did not
respond within 3 minutes, 117 if the request was refused.`

// NewCommand returns `forgeyard give-back`.
func NewCommand(a *cli.App) *cobra.Command {
	var names []string
	var lineage string
	cmd := &cobra.Command{
		Use:                   "give-back <scope>... --lineage NAME",
		Short:                 "Give back the scopes that a pipeline has kept",
		Long:                  help,
		Example:               "  forgeyard give-back --scope acme/environment:prod --lineage pipeline-77",
		Args:                  cmdline.NoArgs,
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			scopes, err := parseScopesAndCheckLineage(names, lineage)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			return giveBackAll(cmd.Context(), a, scopes, lineage)
		},
	}
	cmd.Flags().StringArrayVar(&names, "scope", nil, "scope to give back, as `tenant/kind:name` (required); can be given several times")
	cmd.Flags().StringVar(&lineage, "lineage", "", "`name` of the pipeline, as in its runs (required)")
	return cmd
}

func parseScopesAndCheckLineage(names []string, lineage string) ([]scope.Scope, error) {
	if len(names) == 0 || lineage == "" {
		return nil, errors.New("--scope and --lineage: must both be given, as in the run that has kept the scope")
	}
	scopes := make([]scope.Scope, len(names))
	for i, name := range names {
		var err error
		if scopes[i], err = wrap.ParseScopeFlag(name); err != nil {
			return nil, err
		}
	}
	return scopes, wrap.CheckName("--lineage", lineage)
}

func giveBackAll(ctx context.Context, a *cli.App, scopes []scope.Scope, lineage string) error {
	for _, s := range scopes {
		at := *a // each scope begins at the same sidecar
		switch given, err := giveBackAtOwningSite(ctx, &at, s, lineage); {
		case errors.As(err, new(*client.RefusedError)):
			return &cli.ExitError{Code: cli.ExitRefused, Text: fmt.Sprintf("%s was not given back: %v", s, err)}
		case err != nil:
			return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("%s may still be kept: %s", s, wrap.DescribeUnreachable(at.Socket, err))}
		case given:
			a.Say("%s was given back", s)
		default:
			a.Say("%s is not kept for %s, so there is nothing to give back. Running or waiting jobs of that lineage will not keep the scope", s, lineage)
		}
	}
	return nil
}

// giveBackAtOwningSite retries at the sidecar of the site that owns the scope.
func giveBackAtOwningSite(ctx context.Context, a *cli.App, s scope.Scope, lineage string) (given bool, err error) {
	follower := wrap.SiteFollower{Route: a.SidecarRoute(s.String()), Say: a.Say, Clock: clock.System()}
	err = follower.Do(ctx, a.Socket, func(ctx context.Context, socket string) (err error) {
		a.Socket = socket
		given, err = giveBackWithRetry(ctx, a, s, lineage)
		return err
	})
	return given, err
}

func giveBackWithRetry(ctx context.Context, a *cli.App, s scope.Scope, lineage string) (given bool, err error) {
	c, err := client.Dial(a.Socket)
	if err != nil {
		return false, err
	}
	defer c.Close()
	err = wrap.RetryThroughOutage(ctx, clock.System(), a.Say, a.Socket, func(ctx context.Context) (err error) {
		given, err = c.GiveBack(ctx, s, lineage)
		return err
	})
	return given, err
}
