//go:build linux

package run

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Status is the content of --status-file. Without an exit code the run continues, or was
// killed.
type Status struct {
	Scope           string      `json:"scope"`
	Lease           string      `json:"lease,omitempty"`
	Epoch           string      `json:"epoch,omitempty"`
	More            []HeldScope `json:"more,omitempty"`    // the other scopes of a set
	Request         string      `json:"request,omitempty"` // its id at the authority: what a scope is handed on to, and what `explain` takes
	ExitCode        *int        `json:"exit_code,omitempty"`
	CommandExitCode *int        `json:"command_exit_code,omitempty"`
	Reason          string      `json:"reason"` // waiting, running, ended, or why not
	Detail          string      `json:"detail,omitempty"`
	Site            string      `json:"site,omitempty"` // with the reason other-site: the one that owns the scope
	Unknown         int         `json:"unknown_effects"`
	Holder          string      `json:"holder,omitempty"`    // the current holder, if it is another one
	KeptUntil       time.Time   `json:"kept_until,omitzero"` // the end of the keep that --keep-for has made
	Cgroup          string      `json:"cgroup,omitempty"`    // the command and all that it starts are in
	NoCgroup        string      `json:"no_cgroup,omitempty"` // why not
}

// HeldScope is one more scope that a run has.
type HeldScope struct {
	Scope string `json:"scope"`
	Lease string `json:"lease"`
	Epoch string `json:"epoch"`
}

// running is the status of a command that has started, and how it is kept
// together.
func (r *scopeRun) running(g *supervise.Group) {
	r.status.Reason = "running"
	dir, err := g.Cgroup()
	r.status.Cgroup = dir
	if err != nil {
		r.status.NoCgroup = err.Error()
	}
	r.tellStatus()
	if r.flags.verbose {
		r.app.Say("%s is owned with epoch %s; %s runs in %s", r.ask, r.status.Epoch, r.args[0],
			cmp.Or(dir, "no cgroup ("+r.status.NoCgroup+"), and is kept together by its parent"))
	}
}

// finish writes the status file and makes the exit code. Our own codes come
// with a line on standard error.
func (r *scopeRun) finish(code int, reason, detail string) error {
	r.status.ExitCode, r.status.Reason, r.status.Detail = &code, reason, detail
	r.tellStatus()
	if code == 0 {
		return nil
	}
	return &cli.ExitError{Code: code, Text: detail}
}

func (r *scopeRun) tellStatus() {
	if err := r.writeStatus(); err != nil {
		r.app.Say("%v", err)
	}
}

func (r *scopeRun) writeStatus() error {
	if r.flags.statusFile == "" {
		return nil
	}
	text, err := json.MarshalIndent(r.status, "", "  ")
	if err != nil {
		return fmt.Errorf("write status file: %w", err)
	}
	if err := atomicfile.WriteUnsynced(r.flags.statusFile, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("write status file: %w", err)
	}
	return nil
}

// refused maps the end of a request to its code.
func (r *scopeRun) refused(err error) error {
	var busy *client.BusyError
	var refused *client.RefusedError
	if errors.As(err, &refused) {
		r.status.Request = refused.Request
	}
	if other, ok := errors.AsType[*client.OtherSiteError](err); ok {
		r.status.Site = other.Site
	}
	switch {
	case errors.Is(err, errInterrupted):
		return r.finish(cli.ExitInterrupted, "interrupted", err.Error())
	case r.flags.skip.ifBusy && onlyBusy(err):
		return r.skip(err)
	case errors.As(err, &busy):
		r.status.Holder, r.status.Request = busy.Holder.Holder.String(), busy.Request
		return r.tooLong(err, busy.Scope)
	case errors.As(err, &refused) && refused.Reason == string(ownership.WaitTimeout):
		return r.tooLong(err, r.ask.scopes[0].String())
	case errors.As(err, &refused) && refused.Reason == string(ownership.Blocked):
		return r.finish(cli.ExitBlocked, refused.Reason, refusal(r.ask, refused))
	case errors.As(err, &refused) && refused.Reason == string(ownership.Superseded):
		return r.finish(cli.ExitSuperseded, refused.Reason, refusal(r.ask, refused))
	case errors.As(err, &refused):
		return r.finish(cli.ExitRefused, refused.Reason, refusal(r.ask, refused))
	case errors.Is(err, client.ErrUnreachable):
		return r.finish(cli.ExitUnreachable, "unreachable", fmt.Sprintf("%s was not granted: %s", r.ask, wrap.Unanswered(r.app.Socket, err)))
	}
	return r.finish(cli.ExitUnreachable, "unreachable", err.Error())
}

// tooLong ends a run that has waited for as long as --wait allows.
func (r *scopeRun) tooLong(err error, scope string) error {
	text := err.Error()
	var refused *client.RefusedError
	if errors.As(err, &refused) {
		text = scope + " was not granted: " + inOnePhrase.Replace(refused.Detail)
	}
	return r.finish(cli.ExitWaitTimeout, "wait-timeout", fmt.Sprintf("%s. Wait longer (--wait), or see `forgeyard concurrency explain %s`", text, cmp.Or(r.status.Request, scope)))
}

// notStarted maps what happened between the grant and the start of the command to its code.
func (r *scopeRun) notStarted(err error) error {
	var lost *client.LostError
	var superseded *client.SupersededError
	switch {
	case errors.Is(err, errInterrupted):
		return r.refused(err)
	case errors.As(err, &lost):
		return r.lost(err)
	case errors.As(err, &superseded):
		return r.superseded(superseded, "; the command was not started")
	}
	return r.finish(cli.ExitNotStarted, "not-started", err.Error())
}

// superseded ends a run that a newer one has replaced. fate is what became of its command.
func (r *scopeRun) superseded(s *client.SupersededError, fate string) error {
	r.status.Holder = lease.HolderOf(s.By).String()
	return r.finish(cli.ExitSuperseded, string(ownership.Superseded), fmt.Sprintf("%s was superseded by %s%s", s.Scope, r.status.Holder, fate))
}

// lost maps the loss of a hold to its code.
func (r *scopeRun) lost(err error) error {
	var lost *client.LostError
	if errors.As(err, &lost) {
		if s := lost.Successor; s != nil {
			r.status.Holder = s.Holder.String()
		}
		if lost.Reason == string(ownership.Superseded) {
			return r.finish(cli.ExitSuperseded, lost.Reason, err.Error())
		}
		return r.finish(cli.ExitLost, lost.Reason, err.Error())
	}
	return r.finish(cli.ExitLost, "lost", err.Error())
}
