//go:build linux

package local

import (
	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxPaths is the most effects that a sidecar lists.
const maxPaths = 10000

const pathsHelp = `Show the whole path of each write of this machine whose outcome is unknown. All other views
mask what looks like a secret. Only the user of the sidecar and root may ask.`

func newPathsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "paths",
		Short: "Show the unmasked path of each write whose outcome is unknown",
		Long:  pathsHelp,
		Args:  cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Local(func(c pb.LocalServiceClient) error {
				list, err := c.Effects(cmd.Context(), &pb.EffectsRequest{State: string(effect.Unknown), Limit: maxPaths, Unmasked: true})
				if err != nil {
					return err
				}
				return a.Print(list, func(g *show.Grid) { addPathRows(g, list.GetEffects()) })
			})
		},
	}
}

// addPathRows prints lines, because a table would cut a long path.
func addPathRows(g *show.Grid, effects []*pb.Effect) {
	for _, e := range effects {
		g.Line("%s  %s  %s  %s", e.GetId(), e.GetScope(), e.GetProvider(), e.GetOperation())
	}
	if len(effects) == 0 {
		g.Line("no write of this machine has an unknown outcome")
	}
}
