//go:build linux

package renew

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// backgroundCommand is the hidden command of the process that stays. Its argument is a script as JSON.
const backgroundCommand = "renew-in-background"

// NewBackgroundCommand returns the command that `forgeyard renew` starts.
func NewBackgroundCommand(a *cli.App) *cobra.Command {
	r := &renewal{app: a}
	return r.withFlags(&cobra.Command{
		Use:    backgroundCommand + " SCRIPT",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var s script
			if err := json.Unmarshal([]byte(args[0]), &s); err != nil {
				return fmt.Errorf("read the script: %w", err)
			}
			r.renewWhileScriptRuns(cmd.Context(), s)
			return nil
		},
	})
}

// startBackground gives the process no output, because a runner waits until nobody has the log of a script open.
// Until a cancel it stays in the script's process group, to learn of that.
func (r *renewal) startBackground(s script) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	args := []string{backgroundCommand, "--lineage=" + r.lineage}
	r.given.Visit(func(f *pflag.Flag) {
		if f.Name != pidFlag {
			args = append(args, "--"+f.Name+"="+f.Value.String())
		}
	})
	cmd := exec.Command(wrap.SelfExe, append(args, string(text))...)
	cmd.Args[0] = "forgeyard"
	cmd.Env = r.app.Environ
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: s.WasCancelled}
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// renewWhileScriptRuns blocks until the script or the last hold has ended, or a successor has taken over.
//
// The renewals have to outlast a cancel, but this process must not. GitLab's Docker executor signals one process
// after the other, and waits some seconds for each. The script would go on meanwhile.
func (r *renewal) renewWhileScriptRuns(ctx context.Context, s script) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		defer stop()
		r.renewHolds(ctx)
	}()
	go func() {
		defer stop()
		s.awaitEnd(ctx)
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			cancelled := s
			cancelled.WasCancelled = true
			if r.startBackground(cancelled) == nil { // else this process has to go on
				return
			}
		}
	}
}
