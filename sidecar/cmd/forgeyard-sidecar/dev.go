package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
)

const devLong = `Run a sidecar for the dev authority of this machine, without a configuration
file. ` + "`forgeyard dev`" + ` starts both with one command.

Ports, leases and the node's name are kept across restarts. Its files are
in the directory of the authority, so deleting that directory resets both.

On a terminal, it logs only warnings and errors, unless you give --log.level.`

const providerFlagHelp = "service whose requests are fenced, as `NAME=URL`; can be repeated. all='connect://*' stands for every host that a job reaches"

func newDevCommand(environ []string) *cobra.Command {
	var o sidecar.DevOptions
	cmd := addConfigFlags(&cobra.Command{
		Use:     "dev",
		Short:   "Run a sidecar for the dev authority of this machine",
		Long:    devLong,
		Args:    cmdline.NoArgs,
		Example: "  forgeyard-sidecar dev " + defaultpath.CatchAllFlag,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Node != "" && !identity.ValidName(identity.ShortenName(o.Node)) {
				return cmdline.Usagef("--node %q: %s", o.Node, identity.NameRule)
			}
			loaded, err := loadConfigOver(devDefaults(), configSources(cmd, environ))
			if err != nil {
				return err
			}
			d := devSidecar{out: cmd.OutOrStdout(), environ: environ, cfg: loaded.Config}
			if err := d.findDevAuthority(o); err != nil {
				return err
			}
			if err := d.checkNodeNameFree(cmd.Context()); err != nil {
				return err
			}
			if err := d.markDataDir(); err != nil {
				return d.addDataDirAdvice(err)
			}
			loaded.Config = d.cfg
			return d.addDataDirAdvice(runSidecar(cmd.Context(), loaded, environ, reloader{}, d.printNextSteps))
		},
	})
	f := cmd.Flags()
	f.StringArrayVar(&o.Providers, "provider", nil, providerFlagHelp)
	f.StringVar(&o.Authority, "authority", "", "data `directory` of the dev authority; needed if it was started with --data-dir")
	f.StringVar(&o.DataDir, "data-dir", "", "`directory` for the sidecar's own files (default: sidecar, in the authority's directory)")
	f.StringVar(&o.Node, "node", "", "`name` of this node (default: the host name)")
	return cmd
}

// devDefaults returns the configuration that a file, the environment and flags can change.
func devDefaults() sidecar.Config {
	cfg := sidecar.DefaultConfig()
	cfg.Log.Format = telemetry.Format()
	if cfg.Log.Format == "console" {
		cfg.Log.Level = "warn" // on a terminal, the log would hide the next steps
	}
	return cfg
}

// devSidecar is a sidecar for the dev authority.
type devSidecar struct {
	out       io.Writer
	environ   []string
	cfg       sidecar.Config
	authority defaultpath.DevAuthority

	authorityDir string
}

// findDevAuthority finds the authority. When there is none, the error has the command that
// starts it.
func (d *devSidecar) findDevAuthority(o sidecar.DevOptions) error {
	advice := "Start both with `forgeyard dev`, or the authority first, in another terminal: forgeyard-authority dev"
	dir, err := defaultpath.Of(d.environ).Dev()
	if o.Authority != "" {
		dir, err = filepath.Abs(o.Authority)
		advice = "Start one first, in another terminal: " + defaultpath.CommandLine("forgeyard-authority", "dev", "--data-dir", dir)
	}
	if err != nil {
		return fmt.Errorf("--authority %q: must name the data directory of the dev authority: %w", o.Authority, err)
	}
	o.Authority, d.authorityDir = dir, dir
	d.authority, err = sidecar.Dev(o, &d.cfg)
	if errors.Is(err, defaultpath.ErrNotServing) {
		return fmt.Errorf("%w from %s. %s", defaultpath.ErrNotServing, dir, advice)
	}
	return defaultpath.Foreign(err, "start an authority of your own with `forgeyard-authority dev --data-dir DIR`")
}

// markDataDir links to a file of the dev authority. By that link, commands know a dev sidecar in any directory.
func (d *devSidecar) markDataDir() error {
	if err := os.MkdirAll(d.cfg.DataDir, 0o700); err != nil {
		return err
	}
	link := filepath.Join(d.cfg.DataDir, defaultpath.AddressesFile)
	if _, err := os.Stat(link); err == nil {
		return nil
	}
	// The link of a former dev authority leads nowhere, and would make this sidecar look like a team's.
	if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(filepath.Join(d.authorityDir, defaultpath.AddressesFile), link)
}

// addDataDirAdvice adds to an error what helps when the data directory is not this process's to use.
func (d *devSidecar) addDataDirAdvice(err error) error {
	if errors.Is(err, cache.ErrInUse) {
		return fmt.Errorf("a sidecar serves from %s already. To start a second one beside it, add %s",
			d.cfg.DataDir, defaultpath.CommandLine(d.secondSidecarFlags()...))
	}
	return defaultpath.Foreign(err, "keep the files elsewhere with --data-dir DIR")
}

// firstRunArguments returns the arguments of a first `forgeyard run`. Without a provider a confined
// script could reach nothing, so that run only shows its lease.
func firstRunArguments(cfg sidecar.Config, tenant string) []string {
	if len(cfg.Providers) == 0 {
		return []string{"--scope", tenant + "/environment:prod", "--", "sh", "-c", `echo "epoch $FORGEYARD_EPOCH"`}
	}
	return append([]string{"--confine"}, defaultpath.FirstRunArguments(tenant)...)
}

// printNextSteps is the only output on standard output: `forgeyard dev` takes it for the signal that the sidecar serves.
func (d *devSidecar) printNextSteps(ready sidecar.Ready) {
	find := defaultpath.Of(d.environ)
	run := []string{"forgeyard", "run"}
	if !defaultpath.IsSameFile(find.Socket(""), ready.Socket) {
		run = append(run, "--socket", ready.Socket)
	}
	tenant, other := d.pickAllowedAndDeniedTenant()
	run = append(run, firstRunArguments(d.cfg, tenant)...)
	firstRun := defaultpath.CommandLine(run...)
	if slices.Contains(run, "--confine") {
		firstRun += "\n\n" + defaultpath.WhyConfine
	}
	leases := []string{"forgeyard", "leases"}
	if find.OperatorConfig() != d.authority.OperatorConfig {
		leases = append(leases, "--config", d.authority.OperatorConfig)
	}
	fmt.Fprintf(d.out, `
The sidecar of node %s serves. Run a command under a lease, in another terminal:

  %s

List the leases with:

  %s

%sCtrl-C stops the sidecar.

`, ready.Node, firstRun, defaultpath.CommandLine(leases...), d.otherTenantAdvice(tenant, other))
}
