//go:build linux

package local

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// newAbilitiesCommand returns the hidden `forgeyard sidecar abilities`, which prints one ability on each line. Unlike
// the status, it takes no longer on a node with many holds.
//
// The Action and the GitLab component that 0.9 has shipped stop a step only if this prints job-steps. Users pin the
// Action and copy the component, and an upgrade replaces neither. So this subcommand and that ability stay for good.
func newAbilitiesCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:    "abilities",
		Hidden: true,
		Args:   cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Local(func(c pb.LocalServiceClient) error { return printAbilities(cmd.Context(), a, c) })
		},
	}
}

func printAbilities(ctx context.Context, a *cli.App, c pb.LocalServiceClient) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	r, err := c.Status(ctx, &pb.StatusRequest{OmitHolds: true})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(a.Out, strings.Join(r.GetAbilities(), "\n"))
	return err
}
