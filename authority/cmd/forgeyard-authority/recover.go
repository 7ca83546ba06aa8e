package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

const recoverHelp = `Use this command when a table was restored by hand, or when the store is lost and an
empty one replaces it. That then takes over the authority in the restore marker file.
Authorities detect a restored copy or a new timeline automatically.

The command raises the generation, so that all earlier fencing tokens are stale. It ends
all leases early. Each scope whose policy is not free stays closed until an operator
reopens it, or runs "forgeyard reopen --end-recovery". Replicas may keep running. An
authority with the embedded store must be stopped first.

An empty store needs --revoked if the restore marker file is missing, is a copy, or is
older than an hour.`

// noNodes is the value of --revoked that names no node. An empty one could be an unset variable.
const noNodes = "none"

func newRecoverCommand(l *configLoader) *cobra.Command {
	reason := ""
	var revoked []string
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Declare data loss after a manual restore of the store",
		Long:  recoverHelp,
		Args:  cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if strings.TrimSpace(reason) == "" {
				return cmdline.Usagef("--reason %q: must say why, for the audit log", reason)
			}
			if cmd.Flags().Changed("revoked") && len(revoked) == 0 {
				return cmdline.Usagef("--revoked is empty: must name nodes, or be %s", noNodes)
			}
			if len(revoked) > 1 && slices.Contains(revoked, noNodes) {
				return cmdline.Usagef("--revoked %q: %s must stand alone. Remove it from the list", strings.Join(revoked, ","), noNodes)
			}
			cfg, err := l.loadRequired(cmd)
			if err != nil {
				return err
			}
			r, err := recoverStore(cmd.Context(), cfg, reason, revoked)
			if err != nil {
				return err
			}
			printRecovery(cmd.OutOrStdout(), r, revoked)
			return nil
		},
	}
	l.addFlags(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "reason for the audit log and for the runs that a closed scope rejects (required)")
	cmd.Flags().StringSliceVar(&revoked, "revoked", nil, "for an empty store: all `nodes` that were revoked or removed, separated by commas, or none")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

// recoverStore adds the next step to the errors that have one. revoked is the value of the flag.
func recoverStore(ctx context.Context, cfg authority.Config, reason string, revoked []string) (r authority.Recovery, err error) {
	log, err := telemetry.NewLogger(cfg.Log.Level, cfg.Log.Format)
	if err != nil {
		return r, err
	}
	switch {
	case len(revoked) == 0:
		r, err = authority.Recover(ctx, cfg, reason, log)
	case slices.Equal(revoked, []string{noNodes}):
		r, err = authority.RecoverWithRevocations(ctx, cfg, reason, nil, log)
	default:
		r, err = authority.RecoverWithRevocations(ctx, cfg, reason, revoked, log)
	}
	_ = log.Sync() // it never fails
	if errors.Is(err, authority.ErrDecisionsLost) {
		return r, fmt.Errorf("%w. A revoked node could get leases again, so nothing was recovered. "+
			"Name all nodes that were revoked or removed, or write %s:\n  forgeyard-authority recover -c FILE --reason TEXT --revoked NODE,NODE", err, noNodes)
	}
	return r, err
}

func printRecovery(out io.Writer, r authority.Recovery, revoked []string) {
	fmt.Fprintf(out, "generation %d: all former tokens are lower than the new ones\n", r.Generation)
	fmt.Fprintf(out, "leases that are ending: %d; no lease is granted for %s\n", r.Draining, r.Pause)
	if len(revoked) > 0 {
		fmt.Fprintf(out, "revoked nodes: %s\n", strings.Join(revoked, ", "))
	}
	fmt.Fprintln(out, "each scope whose policy is not free stays closed. Start the replicas, repeat freezes and drains, and open it with `forgeyard reopen`")
	fmt.Fprintln(out, "when you have checked all of them, end the recovery:\n  "+lease.EndRecoveryCommand)
}

func newSwitchoverCommand(l *configLoader) *cobra.Command {
	cancel := false
	cmd := &cobra.Command{
		Use:   "prepare-switchover",
		Short: "Prepare the promotion of a Postgres standby, so that it ends no lease",
		Long: "Stops all grants for ten minutes, and writes a nonce to the database. Promote the\n" +
			"standby when it has received the nonce. The authority finds the nonce on the new\n" +
			"timeline, raises the generation and keeps the leases. Each promotion needs a\n" +
			"preparation of its own. It is needed only while a replica is of an earlier release,\n" +
			"or if a replica may be lost with the primary.",
		Args: cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := l.loadRequired(cmd)
			if err != nil {
				return err
			}
			err = authority.PrepareSwitchover(cmd.Context(), cfg, cancel)
			switch {
			case errors.Is(err, store.ErrUnsupported):
				return fmt.Errorf("prepare switchover: store.kind %q: must be postgres, because only postgres has standbys", cfg.Store.Kind)
			case err != nil:
				return fmt.Errorf("prepare switchover: %w", err)
			case cancel:
				fmt.Fprintln(cmd.OutOrStdout(), "cancelled: leases are granted again")
			default:
				fmt.Fprintln(cmd.OutOrStdout(), "prepared: no lease is granted now; promote the standby within ten minutes, or undo this with --cancel")
			}
			return nil
		},
	}
	l.addFlags(cmd)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "undo the preparation")
	return cmd
}
