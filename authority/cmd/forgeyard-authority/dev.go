package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

const devLong = `Run a local authority for development, without a configuration file. It has its own CA
and an embedded store, and listens on loopback only. ` + "`forgeyard dev`" + ` starts it together
with a sidecar.

All its state is kept in one directory: records, certificates and tokens
are the same after a restart, and so are ports that no --listen flag names. Without
--data-dir that is forgeyard/dev in $XDG_STATE_HOME, or in ~/.local/state, where the
other programs look for it.

On a terminal, it logs only warnings and errors, unless you give --log.level.`

// devOptions are dev's own flags.
type devOptions struct {
	dir, policyFile, site string
	nodes, operators, ops string
	tenants               []string
}

func newDevCommand(l *configLoader) *cobra.Command {
	o := devOptions{}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local authority for development, without a configuration file",
		Long:  devLong,
		Args:  cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg := authority.DefaultConfig()
			cfg.Log.Format = telemetry.Format()
			if cfg.Log.Format == "console" {
				cfg.Log.Level = "warn" // on a terminal, the log would hide the next steps
			}
			cfg, err := l.loadOverDefaults(cfg, cmd)
			if err != nil {
				return err
			}
			return o.addDataDirHint(l.runDevAuthority(cmd, cfg, &o))
		},
	}
	l.addFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.dir, "data-dir", "", "directory for all its state")
	f.StringVar(&o.nodes, "listen-nodes", "127.0.0.1:0", "address for sidecars")
	f.StringVar(&o.operators, "listen-people", "127.0.0.1:0", "address of the operator API and the dashboard")
	f.StringVar(&o.ops, "listen-ops", "127.0.0.1:0", "address for health and metrics")
	f.StringVar(&o.policyFile, "policy-file", "", "YAML file with the policy section of the configuration")
	f.StringVar(&o.site, "site", "", "`name` of this authority as one of several sites; later starts keep it")
	f.StringSliceVar(&o.tenants, "tenant", []string{authority.DevTenant}, "tenants that nodes are enrolled for")
	return cmd
}

// addDataDirHint adds to an error what helps when the directory is not this process's to use.
func (o *devOptions) addDataDirHint(err error) error {
	if errors.Is(err, store.ErrLocked) {
		return fmt.Errorf("a dev authority serves from %s already (%w). To start a second one beside it: %s",
			o.dir, store.ErrLocked, defaultpath.CommandLine("forgeyard-authority", "dev", "--data-dir", filepath.Clean(o.dir)+"-2"))
	}
	return defaultpath.Foreign(err, "keep the files elsewhere with --data-dir DIR")
}

// applyToConfig writes the flags into cfg.
func (o *devOptions) applyToConfig(cfg *authority.Config, l *configLoader) error {
	cfg.Listen = authority.ListenConfig{Nodes: o.nodes, OperatorAPI: o.operators, Ops: o.ops}
	if err := checkSiteFlag(o.site); err != nil {
		return cmdline.Usagef("--site %w", err)
	}
	cfg.Site.Name = cmp.Or(o.site, cfg.Site.Name)
	if o.policyFile != "" {
		return l.loadInto(&cfg.Policy, conffile.Sources{Path: o.policyFile})
	}
	return nil
}

func (l *configLoader) runDevAuthority(cmd *cobra.Command, cfg authority.Config, o *devOptions) error {
	if err := o.applyToConfig(&cfg, l); err != nil {
		return err
	}
	if o.dir == "" {
		usual, err := defaultpath.Of(l.environ).Dev()
		if err != nil {
			return fmt.Errorf("--data-dir: must name a directory: %w", err)
		}
		o.dir = usual
	}
	d, err := authority.NewDev(o.dir, o.tenants, &cfg)
	if err != nil {
		return err
	}
	if err := cfg.Validate(); err != nil {
		return err
	}
	// The ready file of a killed process must not be taken for this one's. That of a running
	// process stays, because the store's lock then keeps this one out.
	if _, err := defaultpath.FindDev(d.Dir()); errors.Is(err, defaultpath.ErrNotServing) {
		if err := d.Withdraw(); err != nil {
			return err
		}
	}
	if err := d.JoinToken(cmd.Context(), cfg); err != nil {
		return err
	}
	former, err := d.Former(cmd.Flags().Changed)
	if err := errors.Join(err, d.Withdraw()); err != nil {
		return err
	}
	err = l.serve(cmd.Context(), cfg, serveHooks{
		former: former,
		announced: func(at authority.Addresses) error {
			if err := d.Announce(at); err != nil {
				return err
			}
			printDevNextSteps(cmd.OutOrStdout(), d, defaultpath.Of(l.environ), at.OperatorAPI)
			return nil
		},
	})
	return errors.Join(err, d.Withdraw())
}

// printDevNextSteps prints what to do once the authority serves. found has the paths at which other
// programs look. This is the only output on standard output: `forgeyard dev` takes it for the signal
// that the authority serves.
func printDevNextSteps(out io.Writer, d *authority.Dev, found defaultpath.Paths, address string) {
	sidecar, operatorHint := []string{"forgeyard-sidecar", "dev"}, ""
	if usual, _ := found.Dev(); d.Dir() != usual { // it is empty without a home
		sidecar = append(sidecar, "--authority", d.Dir())
	}
	if !defaultpath.IsSameFile(found.OperatorConfig(), d.OperatorConfig()) {
		operatorHint = "\nTo use `forgeyard` with this authority:\n\n  export " + defaultpath.CommandLine(defaultpath.ConfigVariable+"="+d.OperatorConfig()) + "\n"
	}
	fmt.Fprintf(out, `
The authority serves, with its files in %s. Start a sidecar, in another terminal.
Its provider fences every connection of a job:

  %s %s
%s
The dashboard is at https://%s. Sign in with the token in %s.
Ctrl-C stops the authority.

`, d.Dir(), defaultpath.CommandLine(sidecar...), defaultpath.CatchAllFlag, operatorHint, address, d.AdminTokenFile())
}
