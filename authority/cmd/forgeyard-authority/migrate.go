package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

func newMigrateCommand(l *configLoader) *cobra.Command {
	from := ""
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Migrate the schema of the store to this version",
		Args:  cmdline.NoArgs,
		Long: "Migrate the schema of the store to this version.\n\n" +
			"With --from, also move all records of an embedded store to the empty Postgres database in\n" +
			"store.url. Stop the authority first, and keep store.memory_path as it is. The file refuses\n" +
			"to serve afterwards. If the move is interrupted, repeat the command.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := l.loadRequired(cmd)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("from") { // an empty value must not skip the move
				if err := authority.MoveStore(cmd.Context(), cfg, from, cmd.OutOrStdout()); err != nil {
					return fmt.Errorf("move %s: %w", from, err)
				}
				return nil
			}
			if err := authority.Migrate(cmd.Context(), cfg, cmd.ErrOrStderr()); err != nil {
				return fmt.Errorf("migrate %s: %w", cfg.Store.Kind, err)
			}
			fmt.Fprintln(cmd.OutOrStdout(), "OK")
			return nil
		},
	}
	l.addFlags(cmd)
	cmd.Flags().StringVar(&from, "from", "", "file of an embedded store whose records move to Postgres")
	return cmd
}
