//go:build linux

package run

import (
	"context"
	"errors"
	"os"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func (r *scopeRun) startCommand(h *client.Hold, parts []client.Part, at *sidecarConn, signals <-chan os.Signal, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	if err := r.registerCommand(h, at.events, signals); err != nil {
		return nil, err
	}
	if err := r.awaitConfirmation(h, at.events, signals); err != nil {
		return nil, err
	}
	group, err := r.startSupervised(parts, r.buildCommandEnv(h, parts), at.dialer.sharedFD(), options...)
	if err != nil {
		return nil, err
	}
	r.reportRunning(group)
	return group, nil
}

// registerCommand tells the sidecar that a command works under the hold. If the hold ends from then on and is
// not released, the outcome is unknown. The command must not start before the sidecar has noted
// that, which waits for the authority if the hold has a grace. A signal and the end of the hold end this wait.
func (r *scopeRun) registerCommand(h *client.Hold, events <-chan client.Event, signals <-chan os.Signal) error {
	ctx, cancelWait := context.WithCancel(h.Context())
	defer cancelWait()
	register := h.SupervisePausable
	if r.flags.noGrace {
		register = h.Supervise
	}
	named := make(chan error, 1)
	go func() { named <- register(ctx, commandName(r.args[0])) }()
	for {
		r.announceIfUnconfirmed(h.Current())
		select {
		case <-signals:
			return errInterrupted
		case <-events:
		case err := <-named:
			return r.checkRegistration(ctx, err)
		}
	}
}

func (r *scopeRun) checkRegistration(ctx context.Context, err error) error {
	r.awaited = err == nil
	if old := (*client.RefusedError)(nil); errors.As(err, &old) && old.Reason == string(ownership.UpgradeNeeded) {
		// Commands run all the same, as with the first release: else an upgrade would stop all of them.
		r.app.Say("%s: the sidecar is older than this program. If this run is killed, the scope reopens at once, whatever its policy says. Upgrade the sidecar, and restart it", r.request)
		return nil
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// awaitConfirmation delays a registered command if its hold has become uncertain since. A command that has not
// started is as good as paused.
func (r *scopeRun) awaitConfirmation(h *client.Hold, events <-chan client.Event, signals <-chan os.Signal) error {
	for {
		e := h.Current()
		if e.State == ownership.Lost {
			<-h.Context().Done() // it ends just after the event
			return context.Cause(h.Context())
		}
		if !wrap.IsEventUnconfirmed(e, r.clock.Boot()) {
			return nil
		}
		r.announceIfUnconfirmed(e)
		go func() { _ = h.ReportPaused(h.Context(), e.PauseID()) }() // without the report, the hold is lost at its deadline
		select {
		case <-signals:
			return errInterrupted
		case <-h.Context().Done():
			return context.Cause(h.Context())
		case <-events:
		}
	}
}

func (r *scopeRun) announceIfUnconfirmed(e client.Event) {
	if now := r.clock.Boot(); wrap.IsEventUnconfirmed(e, now) {
		r.grace.Announce(r.request.String(), e.GraceUntil.Sub(now))
	}
}
