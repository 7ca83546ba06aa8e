//go:build linux

package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// errStopRequested says that a signal came before both daemons were ready.
var errStopRequested = errors.New("stop requested")

// stack is the two daemons of one `forgeyard dev`.
type stack struct {
	app                *cli.App
	dir                string // of the dev authority
	authority, sidecar *daemon
	log                *logFile // nil if the daemons log to standard error

	interrupts chan os.Signal // SIGINT and SIGTERM
	hangups    chan os.Signal // apart from those: a terminal that closes sends two, which is no reason to hurry
}

// catchSignals lasts until the process ends.
func (s *stack) catchSignals() {
	s.interrupts = make(chan os.Signal, 3)
	s.hangups = make(chan os.Signal, 1)
	signal.Notify(s.interrupts, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(s.hangups, syscall.SIGHUP)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // Ctrl-C also ends a `| tee`, and the stop must go on
}

// runDaemons blocks until a signal comes or a daemon ends, and then stops both. It calls
// onReady once both serve.
func (s *stack) runDaemons(ctx context.Context, onReady func() error) error {
	s.catchSignals()
	for _, d := range []*daemon{s.authority, s.sidecar} {
		if err := d.startProcess(); err != nil {
			return err
		}
		defer d.stopProcess(s.interrupts) // in reverse order: the sidecar closes its session at the authority
		switch err := s.awaitReady(d); {
		case errors.Is(err, errStopRequested):
			return nil
		case err != nil:
			return err
		}
	}
	if err := onReady(); err != nil {
		return err
	}
	select {
	case <-s.authority.exited:
		return s.reportExit(s.authority)
	case <-s.sidecar.exited:
		return s.reportExit(s.sidecar)
	case <-s.interrupts:
	case <-s.hangups:
	}
	return s.stopDaemons(ctx)
}

func (s *stack) awaitReady(d *daemon) error {
	select {
	case <-d.ready:
		return nil
	case <-d.exited:
		d.showLastLines(s.app.Err)
		err := fmt.Errorf("%s before it was ready, so nothing is left running. Its message is above", d.describeExit())
		if d.cmd.ProcessState.ExitCode() == cli.ExitUsage { // it has got the flags of this command
			return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
		}
		return err
	case <-s.authority.exited:
		return s.reportExit(s.authority)
	case <-s.interrupts:
	case <-s.hangups:
	}
	return errStopRequested
}

func (s *stack) reportExit(d *daemon) error {
	d.showLastLines(s.app.Err)
	return fmt.Errorf("%s, so the other daemon was stopped too. Start both again with `forgeyard dev`", d.describeExit())
}

// stopDaemons is the stop that the user has asked for. It fails if a daemon does not end cleanly.
func (s *stack) stopDaemons(ctx context.Context) error {
	if scopes := s.listHeldScopes(ctx); len(scopes) > 0 {
		s.app.Say("jobs still hold %s. Unless you start `forgeyard dev` again within a few seconds, they lose their leases, which can block the scope", strings.Join(scopes, ", "))
		s.app.Say("the stop waits for their open connections and writes. A second Ctrl-C cuts those")
	}
	var failures []error
	for _, d := range []*daemon{s.sidecar, s.authority} {
		d.stopProcess(s.interrupts)
		if !d.cmd.ProcessState.Success() {
			d.showLastLines(s.app.Err)
			failures = append(failures, errors.New(d.describeExit()))
		}
	}
	return errors.Join(failures...)
}

// listHeldScopes returns the scopes that jobs hold. It returns none if the sidecar does not respond.
func (s *stack) listHeldScopes(ctx context.Context) []string {
	c, err := client.Dial(defaultpath.DevSocket(s.dir))
	if err != nil {
		return nil
	}
	defer c.Close()
	holds, _ := wrap.ListHoldsOnce(ctx, c, &pb.StatusRequest{}) // the stop goes on without the warning
	var scopes []string
	for _, h := range holds {
		if wrap.IsHeld(h) {
			scopes = append(scopes, h.GetScope())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(scopes)))
}
