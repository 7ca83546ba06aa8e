//go:build linux

package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/host/filelock"
	"github.com/forgeyard/concurrency/shared/host/sdnotify"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

const long = `Run an authority and a sidecar on this machine, without root or a configuration file.
The tenant is acme. The sidecar has the provider all='connect://*', which stands
for every host that a job reaches.

Records, ports and the dashboard's token are kept across restarts, in forgeyard/dev
under $XDG_STATE_HOME or ~/.local/state. To start afresh, stop the command and delete
that directory. On a terminal, warnings go to dev.log there, and else to standard error.

If this machine or user belongs to a team, other commands use this authority and sidecar
only after the export line that it prints.

Ctrl-C stops the sidecar, and then the authority. The sidecar first waits up to 25 s
for open connections and writes. A second Ctrl-C ends that wait.

The command runs ` + "`forgeyard-authority dev` and `forgeyard-sidecar dev`" + `. For other
settings, start those two yourself.`

const example = `  forgeyard dev
  forgeyard dev --provider plans=http://127.0.0.1:8080

  # In a script:
  forgeyard dev &
  forgeyard sidecar status --wait 1m`

// lockFile is locked by the one `forgeyard dev` of a directory.
const lockFile = "dev.lock"

// NewCommand returns `forgeyard dev`.
func NewCommand(a *cli.App) *cobra.Command {
	var providers []string
	cmd := &cobra.Command{
		Use:     "dev",
		Short:   "Run an authority and a sidecar on this machine, to try Forgeyard",
		Long:    long,
		Example: example,
		Args:    cmdline.NoArgs,
		// In place of App.Prepare, which would put the socket of another sidecar into the environment.
		PersistentPreRunE: checkNoGlobalFlag,
		RunE:              func(cmd *cobra.Command, _ []string) error { return runDev(cmd.Context(), a, providers) },
	}
	cmd.Flags().StringArrayVar(&providers, "provider", nil, "further service whose requests are fenced, as `NAME=URL`; can be repeated")
	return cmd
}

// checkNoGlobalFlag rejects --socket and the like, because their user would expect the daemons there.
func checkNoGlobalFlag(cmd *cobra.Command, _ []string) (err error) {
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			err = cmdline.Usagef("--%s has no effect on `forgeyard dev`. For other settings, start `forgeyard-authority dev` and `forgeyard-sidecar dev` yourself", f.Name)
		}
	})
	return err
}

func runDev(ctx context.Context, a *cli.App, providers []string) error {
	s, err := newStack(a, providers)
	if err != nil {
		return err
	}
	lock, err := s.lockDirectory()
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := checkNoDaemonRuns(s.dir); err != nil {
		return err
	}
	confineErr := wrap.CheckNamespace(a.Environ)
	return s.runDaemons(ctx, func() error {
		authority, err := defaultpath.FindDev(s.dir)
		if err != nil {
			return err
		}
		fmt.Fprint(a.Out, s.formatGreeting(authority))
		if confineErr != nil {
			a.Say("a run with --confine will fail here: %v", confineErr)
		}
		return nil
	})
}

// newStack finds the directory and both programs. It starts nothing.
func newStack(a *cli.App, providers []string) (*stack, error) {
	dir, err := defaultpath.Of(a.Environ).Dev()
	if err != nil {
		return nil, fmt.Errorf("there is no directory for the files of `forgeyard dev`: %w. Set one of them", err)
	}
	if socket := defaultpath.DevSocket(dir); len(socket) > defaultpath.MaxSocketPath {
		return nil, fmt.Errorf("the sidecar's socket would be %s, but its path must have at most %d bytes. Set XDG_STATE_HOME to a shorter directory, in each terminal",
			socket, defaultpath.MaxSocketPath)
	}
	providerFlags := []string{"--provider=" + defaultpath.CatchAllProvider}
	for _, provider := range providers {
		providerFlags = append(providerFlags, "--provider="+provider)
	}
	environ := removeDaemonSettings(a)
	authority, err := newDaemon("forgeyard-authority", nil, environ, a.Err)
	if err != nil {
		return nil, err
	}
	sidecar, err := newDaemon("forgeyard-sidecar", providerFlags, environ, a.Err)
	if err != nil {
		return nil, err
	}
	s := &stack{app: a, dir: dir, authority: authority, sidecar: sidecar}
	if cli.IsTerminal(a.Err) { // a script that redirects the log still gets it
		s.log = &logFile{path: filepath.Join(dir, logName)}
		authority.logToFile(s.log)
		sidecar.logToFile(s.log)
	}
	return s, nil
}

// removeDaemonSettings returns the environment without what is meant for another installation. With
// FORGEYARD_SIDECAR_DATA_DIR or FORGEYARD_SOCKET, the dev sidecar would take the place of a real one.
func removeDaemonSettings(a *cli.App) []string {
	for _, line := range a.Environ {
		name, _, _ := strings.Cut(line, "=")
		if strings.HasPrefix(name, cli.OwnPrefix+"SIDECAR_") || strings.HasPrefix(name, cli.OwnPrefix+"AUTHORITY_") {
			a.Say("ignoring %s: `forgeyard dev` takes no settings from the environment", name)
		}
	}
	return cli.Without(cli.Without(a.Environ, cli.OwnPrefix), sdnotify.SocketVariable+"=")
}

func (s *stack) lockDirectory() (*filelock.Lock, error) {
	var lock *filelock.Lock
	err := os.MkdirAll(s.dir, 0o700)
	if err == nil {
		lock, err = filelock.Acquire(filepath.Join(s.dir, lockFile))
	}
	if !errors.Is(err, filelock.ErrHeld) {
		return lock, defaultpath.Foreign(err, "set XDG_STATE_HOME to a directory of your own")
	}
	const running = "`forgeyard dev` runs already"
	authority, err := defaultpath.FindDev(s.dir)
	if err != nil {
		return nil, errors.New(running + ". Use that one, or stop it first")
	}
	return nil, fmt.Errorf("%s, with its dashboard at https://%s. Stop it first, or use it after this line: %s",
		running, authority.OperatorAPI, s.formatExport(authority))
}

// checkNoDaemonRuns rejects a daemon that was started by itself. Ctrl-C could not stop it, and
// its settings are unknown.
func checkNoDaemonRuns(dir string) error {
	if cli.NoSidecar(defaultpath.DevSocket(dir)) == "" {
		return fmt.Errorf("a sidecar serves from %s already. Stop that `forgeyard-sidecar dev` first", dir)
	}
	if authority, err := defaultpath.FindDev(dir); err == nil {
		return fmt.Errorf("a dev authority serves from %s already (process %d). Stop it first, or add a sidecar to it with `forgeyard-sidecar dev %s`",
			dir, authority.PID, defaultpath.CatchAllFlag)
	}
	return nil
}

// formatExport returns the line after which a shell's commands use this stack.
func (s *stack) formatExport(authority defaultpath.DevAuthority) string {
	return defaultpath.CommandLine("export", defaultpath.SocketVariable+"="+defaultpath.DevSocket(s.dir), defaultpath.ConfigVariable+"="+authority.OperatorConfig)
}

// formatGreeting says what to do next.
func (s *stack) formatGreeting(authority defaultpath.DevAuthority) string {
	found := defaultpath.Of(s.app.Environ)
	socket := defaultpath.DevSocket(s.dir)
	findsSidecar := defaultpath.IsSameFile(found.Socket(""), socket)
	findsAuthority := defaultpath.IsSameFile(found.OperatorConfig(), authority.OperatorConfig)

	run := []string{"forgeyard", "run"}
	if !findsSidecar {
		run = append(run, "--socket", socket)
	}
	run = append(run, "--confine")
	run = append(run, defaultpath.FirstRunArguments(defaultpath.DevTenant)...)

	var b strings.Builder
	fmt.Fprintf(&b, "Forgeyard is ready, with its files in %s.\n", s.dir)
	fmt.Fprintf(&b, "Run your script under a lease, in another terminal:\n\n  %s\n\n%s\n", defaultpath.CommandLine(run...), defaultpath.WhyConfine)
	if !findsSidecar || !findsAuthority {
		b.WriteString("Careful: other `forgeyard` commands do not reach this authority and sidecar by themselves,\n")
		b.WriteString("and may act on another installation. Run this first, in each terminal:\n\n")
		fmt.Fprintf(&b, "  %s\n\n", s.formatExport(authority))
	}
	fmt.Fprintf(&b, "The dashboard is at https://%s. Your browser will warn of its certificate.\n", authority.OperatorAPI)
	fmt.Fprintf(&b, "Sign in with the token in %s.\n", authority.AdminTokenFile)
	if s.log != nil {
		fmt.Fprintf(&b, "Warnings are logged to %s.\n", s.log.path)
	}
	b.WriteString("Ctrl-C stops the authority and the sidecar.\n")
	return b.String()
}
