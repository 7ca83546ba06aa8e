package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
)

func newBackupCommand(l *configLoader) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Copy the embedded store into a file, also while the authority serves",
		Args:  cobra.ExactArgs(1),
		Long: "Copy the embedded store into a file, also while the authority serves.\n\n" +
			"Only its owner can read the file. An existing one is replaced when the copy is complete.\n" +
			"The keys and the configuration are not in it. For Postgres, use pg_dump.",
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := l.loadRequired(cmd)
			if err != nil {
				return err
			}
			if cfg.Store.Kind == authority.StorePostgres {
				return errors.New("backup: the store is Postgres, so nothing was copied; use pg_dump")
			}
			if err := sqlite.Backup(cmd.Context(), cfg.Store.Path, args[0]); err != nil {
				return fmt.Errorf("backup: %w", err)
			}
			fmt.Fprintln(cmd.OutOrStdout(), "OK")
			return nil
		},
	}
	l.addFlags(cmd)
	return cmd
}
