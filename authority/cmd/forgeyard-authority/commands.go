package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/shared/host/buildinfo"
	"github.com/forgeyard/concurrency/shared/host/sdnotify"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// run is the program without the process around it.
func run(ctx context.Context, args, environ []string, out io.Writer) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	root := newRootCommand(environ)
	if err := cmdline.SetArgs(root, args); err != nil {
		return err
	}
	root.SetOut(out)
	return cmdline.Execute(ctx, root)
}

func newRootCommand(environ []string) *cobra.Command {
	root := cmdline.NewParentCommand("forgeyard-authority", "The server that grants leases and fencing tokens to sidecars")
	root.Long = root.Short + ".\n\n" +
		"Without -c and without variables, every command but dev reads " + packagedConfig + "."
	root.SilenceUsage = true
	root.SilenceErrors = true
	root.Version = buildinfo.Software(authority.Software)
	l := &configLoader{environ: environ, installed: packagedConfig}
	cmdline.AddCommandGroup(root, "Set up", newInitCommand(), newAddUserCommand(environ), newCheckConfigCommand(l), newMigrateCommand(l))
	cmdline.AddCommandGroup(root, "Run", newServeCommand(l), newDevCommand(l))
	cmdline.AddCommandGroup(root, "Maintain", newBackupCommand(l), newCACommand(l), newSiteKeyCommand(), newRecoverCommand(l), newSwitchoverCommand(l))
	root.AddCommand(cmdline.NewVersionCommand())
	return root
}

// configLoader reads the configuration for a subcommand.
type configLoader struct {
	environ   []string
	installed string // the file for a command without -c
	path      string

	ineffective conffile.Problems // values without effect in the files that were read last
}

func (l *configLoader) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&l.path, "config", "c", "", "configuration file in YAML")
	cmdline.AddLogFlags(cmd)
}

func (l *configLoader) load(cmd *cobra.Command) (authority.Config, error) {
	return l.loadOverDefaults(authority.DefaultConfig(), cmd)
}

var errNoConfig = errors.New("no configuration: name a file with -c, create one with `forgeyard-authority init`, or try `forgeyard dev`")

// loadRequired is load for commands that the defaults cannot satisfy. It falls back to the installed
// file. Without that, one hint is clearer than an error for each required key.
func (l *configLoader) loadRequired(cmd *cobra.Command) (authority.Config, error) {
	sources := l.configSources(cmd).OrInstalled(l.installed, cmd.ErrOrStderr())
	if sources.IsEmpty() {
		return authority.Config{}, errNoConfig
	}
	l.path = sources.Path
	return l.load(cmd)
}

func (l *configLoader) configSources(cmd *cobra.Command) conffile.Sources {
	return conffile.Sources{Path: l.path, EnvPrefix: authority.EnvPrefix, Environ: l.environ, Flags: cmd.Flags()}
}

func (l *configLoader) loadOverDefaults(cfg authority.Config, cmd *cobra.Command) (authority.Config, error) {
	l.ineffective = conffile.Problems{}
	err := l.loadInto(&cfg, l.configSources(cmd))
	return cfg, err
}

// loadInto is conffile.Load that adds to l.ineffective.
func (l *configLoader) loadInto(target any, src conffile.Sources) error {
	const drain = "to admit no job, use `forgeyard drain`"
	src.Ineffective, src.ZeroAdvice = &l.ineffective, map[string]string{"capacity": drain, "max_parallel": drain}
	return conffile.Load(target, src)
}

func (l *configLoader) warnOfIneffective(log *zap.Logger) {
	if err := l.ineffective.Err(); err != nil {
		log.Warn(conffile.IneffectiveWarning, zap.Error(err))
	}
}

func newServeCommand(l *configLoader) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "serve",
		Aliases: []string{"run"},
		Short:   "Run the authority until SIGTERM",
		Args:    cmdline.NoArgs,
		Long: "Serve sidecars, the operator API and the dashboard until SIGTERM.\n\n" +
			"On SIGHUP the authority reloads its configuration. It applies the new policies, roles,\n" +
			"join rules, quotas, devices, webhooks and server certificate if they are valid, and keeps\n" +
			"the present ones otherwise. Other changes need a restart.\n\n" +
			"While Postgres is away or fails over, a stop waits for it, so that running jobs go on.\n" +
			"With the default times that takes up to 65 s. A second SIGTERM or SIGINT ends the wait.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			hangups := make(chan os.Signal, 1)
			signal.Notify(hangups, syscall.SIGHUP) // from here to the exit: a reload during the start or the stop must not end the process
			cfg, err := l.loadRequired(cmd)
			if err != nil {
				return err
			}
			return l.serve(cmd.Context(), cfg, serveHooks{
				announced: func(authority.Addresses) error { return sdnotify.Send(l.environ, sdnotify.Ready) },
				hangups:   hangups,
				reload:    func() (authority.Config, error) { return l.load(cmd) },
			})
		},
	}
	l.addFlags(cmd)
	return cmd
}

// serveHooks are what a command does around an authority that serves.
type serveHooks struct {
	former    []authority.Addresses            // of earlier starts, to be used again; may be empty
	announced func(authority.Addresses) error  // learns the addresses; may be nil
	reload    func() (authority.Config, error) // reads the configuration again, for each of hangups; nil: SIGHUP ends the process
	hangups   <-chan os.Signal
}

// serve runs an authority until ctx is done.
func (l *configLoader) serve(ctx context.Context, cfg authority.Config, h serveHooks) error {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed log must not end the authority
	defer runtime.KeepAlive(telemetry.NewGCBallast(32 << 20))
	log, err := telemetry.NewLogger(cfg.Log.Level, cfg.Log.Format)
	if err != nil {
		return err
	}
	defer log.Sync()
	l.warnOfIneffective(log)
	a, err := authority.New(cfg, log)
	if err != nil {
		return err
	}
	a.Prefer(h.former...)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer onSecondStopSignal(a.SkipStopDelay)()
	if h.announced != nil {
		go func() {
			select {
			case at := <-a.Serving():
				_ = log.Sync() // what the command prints follows the log of the start
				if err := h.announced(at); err != nil {
					cancel(err)
				}
			case <-ctx.Done():
			}
		}()
	}
	if h.reload != nil {
		go reloadOnSignal(ctx, h.hangups, a, func() (authority.Config, error) {
			defer l.warnOfIneffective(log)
			return h.reload()
		})
	}
	err = a.Run(ctx)
	if cause := context.Cause(ctx); err == nil && cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// onSecondStopSignal calls f when SIGINT or SIGTERM comes for the second time, until stop is called.
func onSecondStopSignal(f func()) (stop func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		<-signals
		if _, isOpen := <-signals; isOpen {
			f()
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
	}
}

func reloadOnSignal(ctx context.Context, hangups <-chan os.Signal, a *authority.Authority, read func() (authority.Config, error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
			a.Reload(read)
		}
	}
}
