//go:build linux

package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

const help = `Take the device of this job out of service. Run it inside ` + "`forgeyard run`, or after `forgeyard acquire`" + `.
The job keeps the device until it ends. Nobody else gets it until an operator runs
` + "`forgeyard undrain`" + `.

Exit codes: 0 also if it was offline already, 115 if the acquired lease has ended, 116 if the
sidecar or the authority did not respond, 117 if the request was refused, as after the loss of a run.`

// NewCommand returns `forgeyard offline`.
func NewCommand(a *cli.App) *cobra.Command {
	var name, reason string
	cmd := &cobra.Command{
		Use:                   "offline [scope] --reason TEXT",
		Short:                 "Take the device of this job out of service",
		Long:                  help,
		Example:               `  forgeyard offline --reason "the screen stays black"`,
		Args:                  cmdline.NoArgs,
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if strings.TrimSpace(reason) == "" {
				return &cli.ExitError{Code: cli.ExitUsage, Text: "--reason: must say what is wrong with the device"}
			}
			return takeOffline(cmd.Context(), a, cmp.Or(name, a.Env(cli.OwnPrefix+"SCOPE", "")), reason)
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "what is wrong with the device, as `text` for operators (required)")
	cmd.Flags().StringVar(&name, "scope", "", "the device, as `tenant/device:name` (default: $"+cli.OwnPrefix+"SCOPE)")
	return cmd
}

func takeOffline(ctx context.Context, a *cli.App, name, reason string) error {
	c, err := client.Dial(a.Socket)
	if err != nil {
		return err
	}
	defer c.Close()
	key, err := findHoldKey(ctx, a, c, name)
	if err != nil {
		return err
	}
	err = wrap.RetryThroughOutage(ctx, clock.System(), a.Say, a.Socket, func(ctx context.Context) error {
		return c.TakeOffline(ctx, key, reason)
	})
	switch {
	case errors.As(err, new(*client.RefusedError)):
		return &cli.ExitError{Code: cli.ExitRefused, Text: fmt.Sprintf("%s was not taken offline: %v", name, err)}
	case err != nil:
		return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("%s may still be in service: %s", name, wrap.DescribeUnreachable(a.Socket, err))}
	}
	a.Say("%s is offline. To put it back into service: forgeyard undrain %[1]s --reason TEXT", name)
	return nil
}

// findHoldKey finds the hold on a device in the variables of a run, or of `forgeyard acquire`.
func findHoldKey(ctx context.Context, a *cli.App, c *client.Client, name string) (string, error) {
	for i := range lease.MaxScopes {
		prefix := wrap.VariablePrefix(i)
		if key := a.Env(prefix+"HOLD_KEY", ""); key != "" && a.Env(prefix+"SCOPE", "") == name {
			return key, nil
		}
	}
	if id := wrap.AcquiredLeases(a.Process)[name]; id != "" {
		return wrap.AcquiredKey(ctx, a, c, name, id)
	}
	return "", &cli.ExitError{
		Code: cli.ExitUsage,
		Text: fmt.Sprintf(
			"--scope %q: must be a device that this job holds; an operator can use `forgeyard drain`", name),
	}
}
