package guards

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/githook"
)

// NewCommand is for owners of databases and repositories. It needs neither the
// authority nor a sidecar.
func NewCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("guard", "Make a database or a repository reject stale fencing tokens")
	cmd.AddCommand(newGuardSQLCommand(a), newPreReceiveCommand(a))
	return cmd
}

func newGuardSQLCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "sql",
		Short: "Print the SQL that installs fencing in a Postgres database",
		Args:  cmdline.NoArgs,
		Long:  "Print the script that installs fencing in a database of Postgres 13 or newer. It\nis safe to run it again.",
		Example: `  forgeyard guard sql | psql -1 -v ON_ERROR_STOP=1 "$DATABASE_URL"` + "\n" +
			`  psql -c "SELECT forgeyard.fence_table('orders', 'acme/migration:orders')" "$DATABASE_URL"`,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprint(a.Out, postgres.Script())
			return err
		},
	}
}

func newPreReceiveCommand(a *cli.App) *cobra.Command {
	var marks string
	cmd := &cobra.Command{
		Use:   "pre-receive <ref>=<scope>...",
		Short: "Check a push; for the pre-receive hook of a git repository",
		Args:  cobra.MinimumNArgs(1),
		Long: "Reject pushes whose fencing token is stale. Each argument maps a ref to its scope; * on\n" +
			"both sides stands for one name. Refs that no argument matches need no token.\n\n" +
			"The token comes from the sidecar that forwards the push, from the push option\n" +
			"fence=scope,token,lease (git config receive.advertisePushOptions true) or, for a\n" +
			"repository on the same machine, from the environment of `forgeyard run`.",
		Example: `  printf '#!/bin/sh\nexec forgeyard guard pre-receive "refs/heads/*=acme/merge-target:shop/*"\n' > hooks/pre-receive`,
		RunE: func(cmd *cobra.Command, args []string) error {
			rules, err := githook.ParseRules(args)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			if marks == "" {
				marks = filepath.Join(a.Env("GIT_DIR", "."), "forgeyard-marks.db")
			}
			return githook.Push{Rules: rules, Marks: marks, Updates: a.In, Environ: a.Environ}.Check(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&marks, "marks", "", "file with the highest tokens (default: forgeyard-marks.db in the repository)")
	return cmd
}
