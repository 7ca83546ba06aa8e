//go:build linux

package run

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// waitProgress reports what a run waits for. It prints one line, and another one when the
// reason changes. On a terminal it also keeps two status lines up to date. Elsewhere it
// prints a line when the queue position changes, and every few minutes.
type waitProgress struct {
	out        io.Writer
	request    scopeRequest
	live       bool // out is a terminal, is ours, and is not the log of a job
	log        joblog.Log
	group      *joblog.Group // that the first line has begun; nil: none
	clock      clock.Clock
	timer      clock.Timer
	began      boottime.Instant
	event      client.Event     // the latest one with a reason for the wait
	lastReason string           // the present reason, which has been printed
	position   int              // in the queue, as the last line has it
	repeatAt   boottime.Instant // the next line is due, whatever it says
	drawn      int              // number of status lines on the terminal

	printedCauses       printedCauses
	printedStoreFailure string
	printedForecast     string
}

// redrawInterval is the time between two updates of the status lines. The first line waits as
// long for the queue position.
const redrawInterval = time.Second

// clearLine erases the line of the cursor, lineAbove the one above it.
const (
	clearLine = "\r\x1b[K"
	lineAbove = "\x1b[A" + clearLine
)

func (a *acquirer) newProgress() *waitProgress {
	began := a.clock.Boot()
	out, log := a.app.Err, joblog.Of(a.app.Process)
	if a.flags.skip.ifBusy { // a slow response must not make cron send a mail
		out, log = io.Discard, joblog.Log{}
	}
	return &waitProgress{
		out:      out,
		log:      log,
		request:  a.request,
		live:     a.app.Env("TERM", "dumb") != "dumb" && !cijob.IsJob(a.app.Process) && isForegroundTerminal(out),
		clock:    a.clock,
		timer:    a.clock.NewTimer(redrawInterval),
		began:    began,
		repeatAt: began.Add(wrap.MaxSilence),
	}
}

// resumeOutput undoes finishOutput, after a check has written its own output.
func (p *waitProgress) resumeOutput() {
	p.group = nil
	p.event = client.Event{} // it describes the block, which may be gone
	p.timer.Reset(redrawInterval)
}

// isForegroundTerminal reports whether w is a terminal with this process in the foreground. A
// background job must not overwrite the output of its shell.
func isForegroundTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && supervise.InForeground(f)
}

// handleEvent prints a later change only at the next tick, because most changes come just before
// the grant.
func (p *waitProgress) handleEvent(e client.Event) {
	p.printStoreFailureOnce(e)
	if e.Successor == nil && e.Place.Request == "" && (e.Detail == "" || e.Reason != ownership.NoReason) {
		return // the request was just sent, or the sidecar is restarted
	}
	if p.event.Cause == nextprocess.Cause && e.Cause != nextprocess.Cause {
		p.began = p.clock.Boot() // the next process has taken the request, and --wait begins
	}
	p.event = e
	if p.lastReason == "" && e.Place.Position > 0 {
		p.printReasonIfChanged()
	}
}

// printStoreFailureOnce prints nothing for a run without --wait, which gets the cause in its error.
func (p *waitProgress) printStoreFailureOnce(e client.Event) {
	isWaiting := p.request.wait > 0 && e.State != ownership.Unowned
	if e.StoreFailure == "" || !isWaiting || p.printedStoreFailure != "" {
		return
	}
	p.printedStoreFailure = e.StoreFailure
	p.clearStatusLines()
	fmt.Fprintln(p.out, safetext.Visible(fmt.Sprintf("forgeyard: %s cannot be granted yet: %s", p.request, e.StoreFailure)))
}

func (p *waitProgress) printReasonIfChanged() {
	text := describeWaitReason(p.event, p.request)
	first := p.lastReason == ""
	p.lastReason = text
	if !p.printedCauses.recordCause(p.event, text) {
		return
	}
	what := "still trying" // without --wait, a run waits only for a response
	switch {
	case p.event.Cause == nextprocess.Cause: // --wait does not limit that
		what = "waiting"
	case p.request.wait > 0:
		what = "waiting up to " + show.Limit(p.request.wait)
	}
	p.clearStatusLines()
	p.printWaitLine(what)
	if p.live {
		if first {
			fmt.Fprintf(p.out, "forgeyard: the command has not been started; press Ctrl-C to give up, or see `forgeyard explain %s`\n", cmp.Or(p.event.Place.Request, p.request.firstName()))
		}
		p.drawStatusLines()
	}
}

// printForecastIfChanged prints what the authority expects to happen to the job.
func (p *waitProgress) printForecastIfChanged() {
	text := p.event.Place.Forecast
	if text == "" || text == p.printedForecast {
		return
	}
	p.printedForecast = text
	p.clearStatusLines()
	fmt.Fprintln(p.out, safetext.Visible("forgeyard: forecast: "+text))
}

// reprintIfDue prints the reason again when the queue position has changed, or after a long silence.
func (p *waitProgress) reprintIfDue(now boottime.Instant) {
	moved := p.event.Place.Position != 0 && p.event.Place.Position != p.position
	if p.live || !moved && now.Before(p.repeatAt) {
		return
	}
	p.repeatAt = now.Add(wrap.MaxSilence)
	p.printWaitLine(p.formatWaited(now))
}

func (p *waitProgress) formatWaited(now boottime.Instant) string {
	text := "waited " + show.ShortDuration(now.Sub(p.began))
	if p.event.Cause != nextprocess.Cause {
		text += " of " + show.Limit(p.request.wait)
	}
	return text
}

// printWaitLine writes one line with the reason and, without status lines, the time of the holder
// and the queue position. In the log of a CI job the first line is the title of a group.
func (p *waitProgress) printWaitLine(what string) {
	line := fmt.Sprintf("forgeyard: %s: %s", what, show.ShortenEpochs(p.lastReason))
	for _, more := range []string{p.formatHeldDuration(), formatQueuePosition(p.event.Place)} {
		if !p.live && more != "" {
			line += "; " + more
		}
	}
	p.position = p.event.Place.Position
	if p.group == nil && !p.live {
		p.group = p.log.Begin(line, p.clock.Now())
		if p.group != nil {
			return
		}
	}
	fmt.Fprintln(p.out, safetext.Visible(line))
}

// formatHeldDuration says how long the holder has had the scope, and how long that usually takes.
func (p *waitProgress) formatHeldDuration() string {
	holder := p.event.Successor
	if holder == nil || holder.Since.IsZero() || p.event.Place.Parked != "" {
		return ""
	}
	text := "held for " + show.ShortDuration(max(p.clock.Now().Sub(holder.Since), 0))
	if usual := p.event.Place.Usual; usual > 0 {
		text += ", usually " + show.ShortDuration(max(usual, time.Second))
	}
	return text
}

func describeWaitReason(e client.Event, a scopeRequest) string {
	switch {
	case e.Place.ParkedFor == lease.ScopeBlocked && len(a.scopes) == 1:
		return a.String() + " is " + e.Place.Parked + ". " + lease.AdviseAtBlock(a.scopes[0].String())
	case e.Place.ParkedFor == lease.ScopeReopening && len(a.scopes) == 1:
		return a.String() + " is blocked: " + strings.TrimPrefix(e.Place.Parked, string(lease.ScopeReopening)+": ")
	case e.Place.Parked != "":
		return a.String() + " cannot be granted yet: " + detailAsPhrase(e.Place.Parked)
	case e.Successor != nil:
		return (&client.BusyError{Scope: e.Successor.Scope.String(), Holder: *e.Successor}).Error()
	case e.Detail != "" && len(a.selectors) > 0: // it names them
		return e.Detail
	case e.Detail != "":
		return a.String() + ": " + detailAsPhrase(e.Detail)
	}
	return a.String() + " is granted to other requests first"
}

// formatQueuePosition returns the position of a request, and the requests before it.
func formatQueuePosition(p ownership.Place) string {
	switch {
	case p.Parked != "" || p.Position == 0:
		return ""
	case p.Position == 1:
		return "next in the queue"
	}
	var names []string
	for _, a := range p.Ahead {
		names = append(names, fmt.Sprintf("%s (%s)", a.Holder, a.Why))
	}
	if more := p.Position - 1 - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return fmt.Sprintf("number %d in the queue, after %s", p.Position, strings.Join(names, ", "))
}

// handleTick updates the output. It is called every second.
func (p *waitProgress) handleTick() {
	p.timer.Reset(redrawInterval)
	if p.event.Scope.IsZero() {
		return
	}
	p.printReasonIfChanged()
	p.printForecastIfChanged()
	p.reprintIfDue(p.clock.Boot())
	if p.live {
		p.drawStatusLines()
	}
}

// drawStatusLines rewrites the status lines. It cuts them to the width of the terminal, because a
// wrapped line cannot be erased.
func (p *waitProgress) drawStatusLines() {
	times := "forgeyard: " + p.formatWaited(p.clock.Boot())
	if held := p.formatHeldDuration(); held != "" {
		times += ", " + held
	}
	lines := []string{times}
	if place := formatQueuePosition(p.event.Place); place != "" {
		lines = []string{"forgeyard: " + safetext.Visible(place), times}
	}
	width := p.terminalWidth()
	for i, text := range lines {
		if fits := []rune(text); width > 0 && len(fits) >= width {
			lines[i] = string(fits[:width-1])
		}
	}
	p.clearStatusLines()
	p.drawn = len(lines)
	fmt.Fprint(p.out, strings.Join(lines, "\n"))
}

// terminalWidth returns the width of the terminal, or 0 if it is unknown.
func (p *waitProgress) terminalWidth() int {
	size, err := unix.IoctlGetWinsize(int(p.out.(*os.File).Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}

func (p *waitProgress) clearStatusLines() {
	if p.drawn > 0 {
		fmt.Fprint(p.out, clearLine+strings.Repeat(lineAbove, p.drawn-1))
	}
	p.drawn = 0
}

// finishOutput removes the status lines, and ends the group. Its title would leave open how the wait has ended.
func (p *waitProgress) finishOutput(granted bool) {
	p.timer.Stop()
	p.clearStatusLines()
	if p.group == nil {
		return
	}
	p.group.End(p.clock.Now())
	if granted {
		fmt.Fprintf(p.out, "forgeyard: acquired %s after %s\n", p.request, show.ShortDuration(p.clock.Boot().Sub(p.began)))
	}
}

// countTimeout bounds how long -v delays the start of the command and the release.
const countTimeout = 10 * time.Second

// fencedCounts has the number of fenced requests of each lease for which the sidecar knows it.
type fencedCounts map[string]int64

// countFencedRequests asks the sidecar, if -v is given. It returns no counts if that fails.
func (r *commandRunner) countFencedRequests() fencedCounts {
	if !r.flags.verbose {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.hold.Context(), countTimeout)
	defer cancel()
	status, _ := r.at.API().Status(ctx, newLeaseFilter(r.parts)) // the counts are then reported as unknown
	counts := fencedCounts{}
	for _, h := range status.GetHolds() {
		if h.FencedRequests != nil {
			counts[h.GetLease()] = h.GetFencedRequests()
		}
	}
	return counts
}

// newLeaseFilter selects the holds that have the leases of parts.
func newLeaseFilter(parts []client.Part) *pb.StatusRequest {
	filter := &pb.StatusRequest{}
	for _, p := range parts {
		filter.Leases = append(filter.Leases, p.Lease())
	}
	return filter
}

// reportScopes prints the providers of each scope, and warns of a scope that may be misspelt.
func (r *commandRunner) reportScopes() {
	if !r.flags.verbose {
		return
	}
	for i, p := range r.parts {
		if p.Token().Counter() == 1 { // the counter begins again in each generation
			r.app.Say("%s: first use of this scope, or the first since a restore or failover of the authority. If you expected others to use it, check its name", p.Scope())
		}
		r.app.Say("%s: providers: %s", p.Scope(), formatProviders(p, wrap.VariablePrefix(i)))
	}
}

// formatProviders lists the providers of a scope with the variables that have their addresses.
func formatProviders(p client.Part, prefix string) string {
	variables := map[string][]string{}
	for name := range p.BaseURLs() {
		variables[name] = append(variables[name], "$"+prefix+"URL_"+defaultpath.Variable(name))
	}
	for name := range p.Addresses() {
		variables[name] = append(variables[name], "$"+prefix+"ADDR_"+defaultpath.Variable(name))
	}
	if len(variables) == 0 {
		return "none"
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		shown := name
		if name == httptunnel.AddressName { // no provider, but the address of several
			shown = "those with connect:// or intercept"
		}
		list = append(list, fmt.Sprintf("%s (%s)", shown, strings.Join(variables[name], ", ")))
	}
	return strings.Join(list, ", ")
}

// reportFencedRequests prints the hosts that the command has reached, and how many requests were fenced.
// It subtracts the counts of before, because a nested run shares its lease with earlier steps.
func (r *commandRunner) reportFencedRequests(before, after fencedCounts) {
	if !r.flags.verbose {
		return
	}
	if r.network.own != nil {
		for _, host := range r.network.own.ListReachedHosts() {
			r.app.Say("reached %s", host)
		}
	}
	for _, p := range r.parts {
		first, knewFirst := before[p.Lease()]
		last, knowsLast := after[p.Lease()]
		switch {
		case !knewFirst || !knowsLast:
			r.app.Say("%s: fenced requests: unknown, because the lease has ended, or the sidecar was restarted", p.Scope())
		case last == first && r.lacksFence():
			r.app.Say("%s: fenced requests: 0. The command sent no write through the sidecar, so only a guard can reject its stale writes. "+
				"To fence its connections, use --confine", p.Scope())
		default:
			r.app.Say("%s: fenced requests: %d", p.Scope(), last-first)
		}
	}
}
