//go:build linux

package run

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Status is the content of --status-file. Without an exit code the run continues, or was
// killed.
type Status struct {
	Scope string `json:"scope"`
	Lease string `json:"lease,omitempty"`
	Epoch string `json:"epoch,omitempty"`
	// More has the other scopes of a set.
	More []HeldScope `json:"more,omitempty"`
	// Request is the id of the request at the authority. A scope is handed on to this id, and `explain` takes it.
	Request         string `json:"request,omitempty"`
	ExitCode        *int   `json:"exit_code,omitempty"`
	CommandExitCode *int   `json:"command_exit_code,omitempty"`
	// Reason is waiting, running or ended, or says why the run is none of these.
	Reason string `json:"reason"`
	// Cause is the authority's own word for why it did not grant the lease, or has ended it.
	Cause  string `json:"cause,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Site is the site that owns the scope, if Reason is other-site.
	Site    string `json:"site,omitempty"`
	Unknown int    `json:"unknown_effects"`
	// Holder is the current holder, if that is another one.
	Holder string `json:"holder,omitempty"`
	// KeptUntil is the end of the keep that --keep-for has made.
	KeptUntil time.Time `json:"kept_until,omitzero"`
	// Cgroup contains the command and all that it starts.
	Cgroup string `json:"cgroup,omitempty"`
	// NoCgroup says why the command has no cgroup.
	NoCgroup string `json:"no_cgroup,omitempty"`
	// Shared is true if the lease is shared. Epoch is then empty.
	Shared bool `json:"shared,omitempty"`
}

// describeMode completes "the scope is held".
func (s Status) describeMode() string {
	if s.Shared {
		return "in shared mode"
	}
	return "with epoch " + s.Epoch
}

// HeldScope is one more scope that a run has.
type HeldScope struct {
	Scope string `json:"scope"`
	Lease string `json:"lease"`
	Epoch string `json:"epoch"`
}

// reporter has the status file of a run. Its finish methods write that for the last time, and return the exit code.
type reporter struct {
	invocation
	status Status
}

// recordRequest writes the id of the pending request, if that is new.
func (r *reporter) recordRequest(id string) {
	if id != "" && id != r.status.Request {
		r.status.Request = id
		r.writeStatusOrWarn()
	}
}

// forgetRequest is for a request that has ended, and is followed by another one.
func (r *reporter) forgetRequest() { r.status.Request = "" }

// recordGrant notes the chosen devices, and the lease and the epoch of each scope.
func (r *reporter) recordGrant(g grant) {
	r.request = g.request
	r.status.Scope = g.request.firstName()
	for i, part := range g.parts {
		if i == 0 {
			r.status.Lease = part.Lease()
			r.status.Epoch = wrap.FormatToken(part.Token())
			r.status.Shared = part.IsShared()
		} else {
			r.status.More = append(r.status.More, HeldScope{Scope: part.Scope().String(), Lease: part.Lease(), Epoch: wrap.FormatToken(part.Token())})
		}
	}
}

func (r *reporter) recordRelease(released releaseResult) {
	r.status.Unknown = released.unknownEffects
	r.status.KeptUntil = released.detachedUntil
}

// reportRunning writes to the status file that the command has started, and in which cgroup.
func (r *reporter) reportRunning(g *supervise.Group) {
	r.status.Reason = "running"
	dir, err := g.Cgroup()
	r.status.Cgroup = dir
	if err != nil {
		r.status.NoCgroup = err.Error()
	}
	r.writeStatusOrWarn()
	if r.flags.verbose {
		r.app.Say("%s is owned %s; %s runs in %s", r.request, r.status.describeMode(), r.args[0],
			cmp.Or(dir, "no cgroup ("+r.status.NoCgroup+"), and is held together by its parent"))
	}
}

// finishWithStatus writes the status file and makes the exit code. Our own codes come
// with a line on standard error.
func (r *reporter) finishWithStatus(code int, reason, detail string) error {
	r.status.ExitCode = &code
	r.status.Reason = reason
	r.status.Detail = detail
	r.writeStatusOrWarn()
	if code == 0 {
		return nil
	}
	return &cli.ExitError{Code: code, Text: detail}
}

func (r *reporter) writeStatusOrWarn() {
	if err := r.writeStatusFile(); err != nil {
		r.app.Say("%v", err)
	}
}

func (r *reporter) writeStatusFile() error {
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

// finishRefused maps the end of a request to its code.
func (r *reporter) finishRefused(err error) error {
	busy := findNamedHolder(err)
	r.status.Cause = string(causeOf(err))
	refused, isRefused := errors.AsType[*client.RefusedError](err)
	if isRefused {
		r.status.Request = refused.Request
	}
	if other, ok := errors.AsType[*client.OtherSiteError](err); ok {
		r.status.Site = other.Site
	}
	switch {
	case errors.Is(err, errInterrupted):
		return r.finishWithStatus(cli.ExitInterrupted, "interrupted", err.Error())
	case r.flags.skip.ifBusy && isPlainBusyError(err):
		return r.finishSkipped(err)
	case busy != nil:
		r.status.Holder, r.status.Request = busy.Holder.Holder.String(), busy.Request
		return r.finishWaitTimeout(err, busy.Scope)
	case isRefused && refused.Reason == string(ownership.WaitTimeout):
		return r.finishWaitTimeout(err, cmp.Or(r.request.firstName(), r.request.String()))
	case isRefused && refused.Reason == string(ownership.Blocked):
		return r.finishWithStatus(cli.ExitBlocked, refused.Reason, formatRefusal(r.request, refused))
	case isRefused && refused.Reason == string(ownership.Superseded):
		return r.finishWithStatus(cli.ExitSuperseded, refused.Reason, formatRefusal(r.request, refused))
	case isRefused:
		return r.finishWithStatus(cli.ExitRefused, refused.Reason, formatRefusal(r.request, refused))
	case errors.Is(err, client.ErrUnreachable):
		return r.finishWithStatus(cli.ExitUnreachable, "unreachable", fmt.Sprintf("%s was not granted: %s", r.request, wrap.DescribeUnreachable(r.app.Socket, err)))
	}
	return r.finishWithStatus(cli.ExitUnreachable, "unreachable", err.Error())
}

// finishWaitTimeout ends a run that has waited for as long as --wait allows.
func (r *reporter) finishWaitTimeout(err error, scope string) error {
	text := err.Error()
	if refused, ok := errors.AsType[*client.RefusedError](err); ok {
		text = scope + " was not granted: " + detailAsPhrase(refused.Detail)
	}
	return r.finishWithStatus(cli.ExitWaitTimeout, "wait-timeout", fmt.Sprintf("%s. Wait longer (--wait), or see `forgeyard explain %s`", text, cmp.Or(r.status.Request, scope)))
}

// finishNotStarted maps what happened between the grant and the start of the command to its code.
func (r *reporter) finishNotStarted(choice fenceChoice, err error) error {
	var superseded *client.SupersededError
	var refused *confine.RefusedError
	var bySidecar *client.RefusedError
	switch {
	case errors.As(err, &bySidecar) && bySidecar.Reason == string(ownership.UnknownAttempt):
		return r.finishWithStatus(cli.ExitBlocked, bySidecar.Reason, bySidecar.Detail)
	case errors.Is(err, errInterrupted):
		return r.finishRefused(err)
	case errors.As(err, &refused):
		return r.finishNotFenced(choice, refused)
	case errors.As(err, new(*client.LostError)):
		return r.finishLost(err)
	case errors.As(err, &superseded):
		return r.finishSuperseded(superseded, "; the command was not started")
	}
	return r.finishWithStatus(cli.ExitNotStarted, "not-started", err.Error())
}

// finishSuperseded ends a run that a newer one has replaced. fate is what became of its command.
func (r *reporter) finishSuperseded(s *client.SupersededError, fate string) error {
	r.status.Holder = lease.HolderOf(s.By).String()
	r.status.Cause = string(lease.Superseded)
	return r.finishWithStatus(cli.ExitSuperseded, string(ownership.Superseded), fmt.Sprintf("%s was superseded by %s%s", s.Scope, r.status.Holder, fate))
}

// finishLost maps the loss of a hold to its code.
func (r *reporter) finishLost(err error) error {
	if lost, ok := errors.AsType[*client.LostError](err); ok {
		r.status.Cause = lost.Cause
		if s := lost.Successor; s != nil {
			r.status.Holder = s.Holder.String()
		}
		if lost.Reason == string(ownership.Superseded) {
			return r.finishWithStatus(cli.ExitSuperseded, lost.Reason, err.Error())
		}
		return r.finishWithStatus(cli.ExitLost, lost.Reason, err.Error())
	}
	return r.finishWithStatus(cli.ExitLost, "lost", err.Error())
}

// finishInvalidArguments ends a run whose arguments are wrong. The status file must not keep the
// result of an earlier run.
func finishInvalidArguments(f runFlags, err error) error {
	r := reporter{flags: f, status: Status{ExitCode: new(cli.ExitUsage), Reason: "invalid-argument", Detail: err.Error()}}
	_ = r.writeStatusFile() // the file itself may be what is wrong
	return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
}

// finishWithCommandCode names an unexpected signal, because the shell sees only an exit code, and
// prints neither "Killed" nor "Segmentation fault".
func (r *reporter) finishWithCommandCode(code int) error {
	_ = r.finishWithStatus(code, "ended", describeSignalExit(code))
	switch {
	case code == 0:
		return nil
	case isKilledExitCode(code):
		return &cli.ExitError{Code: code, Text: describeSignalExit(code)}
	}
	return &cli.ExitError{Code: code}
}

// describeSignalExit says which signal an exit code stands for. It is empty for any other code.
func describeSignalExit(code int) string {
	name := unix.SignalName(syscall.Signal(code - shell.ExitOfSignal))
	if name == "" {
		return ""
	}
	return fmt.Sprintf("%s ended the command, or a program that it waited for (exit code %d)", name, code)
}

// finishSkipped ends a run whose scope is busy. Only the status file says why.
func (r *reporter) finishSkipped(why error) error {
	code := cli.ExitWaitTimeout
	if given := r.flags.skip.code; given != nil {
		code = *given
	}
	if busy := findNamedHolder(why); busy != nil {
		r.status.Holder, r.status.Request = busy.Holder.Holder.String(), busy.Request
	}
	if r.finishWithStatus(code, "skipped", why.Error()) == nil {
		return nil
	}
	return &cli.ExitError{Code: code}
}

// isPlainBusyError reports whether a request that does not wait was refused only because others use the
// scope. The type of the error does not tell: any refusal may name a holder, and a site that grants
// nothing has the same reason as a queue.
func isPlainBusyError(err error) bool {
	return refusal.IsBusy(causeOf(err))
}

// findNamedHolder returns the *client.BusyError of a request that one holder is in the way of, or nil. A
// *client.RefusedError can match that type too, and has exit codes of its own.
func findNamedHolder(err error) *client.BusyError {
	if _, isRefusal := errors.AsType[*client.RefusedError](err); isRefusal {
		return nil
	}
	busy, _ := errors.AsType[*client.BusyError](err)
	return busy
}

// causeOf returns the authority's reason for a request that was not granted, if it gave one.
func causeOf(err error) lease.Reason {
	if busy, ok := errors.AsType[*client.BusyError](err); ok {
		return lease.Reason(busy.Cause)
	}
	if refused, ok := errors.AsType[*client.RefusedError](err); ok {
		return lease.Reason(refused.Cause)
	}
	var unserved interface{ Cause() string }
	if errors.As(err, &unserved) {
		return lease.Reason(unserved.Cause())
	}
	return lease.NoReason
}

// formatHolderOrigin says where the holder comes from, if that is known.
func formatHolderOrigin(h *lease.Summary) string {
	if h == nil || h.Origin == (lease.Origin{}) {
		return ""
	}
	return fmt.Sprintf("; the holder is %s; %s", h.Holder, h.Origin)
}

// formatRefusal says what was refused, why, and which command helps.
func formatRefusal(a scopeRequest, err *client.RefusedError) string {
	switch {
	case err.Scope == "": // the request itself was malformed
		return err.Detail
	case err.Reason == string(ownership.OtherSite):
		return err.Detail
	case err.Cause == string(lease.NodeRevoked): // the detail has the next step, and the scope is not at fault
		return fmt.Sprintf("%s was not granted: %s", a, strings.TrimPrefix(err.Detail, err.Cause+": "))
	case err.Cause == string(lease.ForeignTenant): // `explain` would not find the scope
		return fmt.Sprintf("%s was not granted: %s", a, detailAsPhrase(err.Detail))
	case err.Reason != string(ownership.Blocked):
		return fmt.Sprintf("%s was not granted: %s. See `forgeyard explain %s`", a, detailAsPhrase(err.Detail)+formatHolderOrigin(err.Holder), cmp.Or(err.Request, err.Scope))
	case err.Cause == string(lease.ScopeBlocked):
		return formatBlocked(a, err)
	case len(a.scopes) != 1: // the response does not say which of them is closed
		return fmt.Sprintf("%s was not granted: %s. See `forgeyard explain %s`", a, err.Detail, cmp.Or(err.Request, err.Scope))
	}
	return fmt.Sprintf("%s is %s. See `forgeyard explain %s`", err.Scope, err.Detail, cmp.Or(err.Request, err.Scope))
}

func formatBlocked(a scopeRequest, err *client.RefusedError) string {
	if len(a.scopes) != 1 { // the response does not say which of them is blocked
		return fmt.Sprintf("%s was not granted: %s. %s", a, err.Detail, lease.AdviseAtBlock(""))
	}
	return fmt.Sprintf("%s is %s. %s", err.Scope, err.Detail, lease.AdviseAtBlock(err.Scope))
}

// detailAsPhrase turns the detail of a refusal into a phrase: "frozen by person:ann". Every sidecar puts the cause
// and a colon first.
func detailAsPhrase(detail string) string {
	return strings.NewReplacer(
		"frozen: by ", "frozen by ",
		"drained: by ", "drained by ",
		"reserved: for ", "reserved for ",
		"reservation-not-due: ", "",
		"foreign-tenant: ", "",
	).Replace(detail)
}
