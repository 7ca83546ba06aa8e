package via

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

const (
	// checkInterval is the time between two readings of the clock. A timer would not count the time of a sleep.
	checkInterval = 50 * time.Millisecond
	pingInterval  = 500 * time.Millisecond
	// shortSilence replaces silenceTimeout when the last permit is over, or the user wants to leave.
	shortSilence = 3 * time.Second
)

// Job is the end of the connection on the machine of the command.
type Job struct {
	Destination string
	Request     Request
	Command     []string
	// BuildEnv returns the environment of the command. The variables of the grant have the local addresses.
	BuildEnv func(Grant) []string
	// NeedsResult is true if a success counts only when the sidecar has stored it.
	NeedsResult bool
	// MayPrompt is true if a user can respond to ssh, which may then take any time to connect.
	MayPrompt bool
	// Printf writes to standard error. It must not block.
	Printf func(format string, args ...any)
	// Wait is --wait. A failed ssh is tried again for so long.
	Wait time.Duration
	// OpensPorts also forwards the addresses that have no secret.
	OpensPorts bool
	// Cancels has the signals that cancel the job. Others in it are ignored.
	Cancels <-chan os.Signal
}

// Run holds the scopes and runs the command. It returns when no process of the command is left.
func (j Job) Run() Result {
	path, err := shell.Find(j.Command[0])
	if err != nil {
		return Result{Code: cli.ExitNotStarted, Text: err.Error()}
	}
	if err := checkArguments(path, j.Command[1:]); err != nil {
		return Result{Code: cli.ExitUsage, Text: err.Error()}
	}
	others := make(chan os.Signal, 64)
	notifyOtherSignals(others)
	defer signal.Stop(others)
	c, failure := j.connectToServer()
	if c == nil {
		return failure
	}
	defer c.ssh.close()
	c.link.send(message{Request: j.buildRequest(c.retriedFor)})
	s := &session{Job: j, link: c.link, forwarder: newForwarder(c.link), received: c.link.received, heardAt: readClock()}
	return s.watchCommand(others)
}

var interrupted = Result{Code: cli.ExitInterrupted, Text: cli.InterruptedText}

func (j Job) say(format string, args ...any) {
	j.Printf("forgeyard: %s\n", fmt.Sprintf(format, args...))
}

// session is a job that is connected. All its times are readings of readClock.
type session struct {
	Job
	link      *link
	forwarder *forwarder
	// received is nil when the connection has ended.
	received <-chan message
	heardAt  time.Duration
	pingedAt time.Duration

	// env is nil until the grant.
	env []string
	// addresses are the base URLs and addresses on this machine that lead to the sidecar.
	addresses []string
	jobKind   leftover.JobKind
	// command is nil until its start. end is nil until it is sent.
	command *command
	end     *End
	// cancelledAt is the time of the last cancel, or zero.
	cancelledAt time.Duration
	result      *Result
}

func (s *session) isRunning() bool { return s.command != nil && s.end == nil }

func (s *session) watchCommand(others <-chan os.Signal) Result {
	checks := time.NewTicker(checkInterval)
	defer checks.Stop()
	for {
		select {
		case <-checks.C:
		case sig := <-s.Cancels:
			s.handleCancel(sig)
		case sig := <-others:
			s.handleOtherSignal(sig)
		case m, isOpen := <-s.received:
			for len(s.Cancels) > 0 { // a permit must not start a job that is cancelled already
				s.handleCancel(<-s.Cancels)
			}
			s.handleMessage(m, isOpen)
		}
		now := readClock()
		if s.isRunning() && s.command.endWhatIsDue(now) {
			s.reportEnd(s.command.end)
		}
		if now-s.pingedAt >= pingInterval {
			s.pingedAt = now
			s.link.sendIfIdle(message{Ping: &now})
		}
		if !s.isRunning() && s.isOver(now) {
			return s.buildResult()
		}
	}
}

func (s *session) handleCancel(sig os.Signal) {
	if !stoprule.IsCancel(sig) {
		return
	}
	s.cancelledAt = readClock()
	switch {
	case s.isRunning():
		s.command.cancel(translateCancel(sig), s.cancelledAt)
	case s.end == nil:
		s.reportEnd(End{})
	}
}

func (s *session) handleMessage(m message, isOpen bool) {
	s.heardAt = readClock()
	switch {
	case !isOpen:
		s.received = nil
		s.terminateWithoutServer()
	case m.Result != nil:
		s.result = m.Result
		s.terminateWithoutServer()
	case m.Text != "":
		s.Printf("%s", m.Text)
	case m.Grant != nil && s.end == nil:
		s.acceptGrant(*m.Grant)
	case m.Permit != nil && s.env != nil && s.end == nil:
		s.acceptPermit(*m.Permit)
	}
}

// terminateWithoutServer ends a command that can get no further permit.
func (s *session) terminateWithoutServer() {
	if s.isRunning() {
		s.command.terminate("the connection to "+s.Destination+" has ended", readClock())
	}
}

func (s *session) acceptGrant(g Grant) {
	forwarded, withheld := splitAddresses(g, s.OpensPorts)
	local, err := s.forwarder.forwardAddresses(forwarded)
	if err != nil {
		s.reportEnd(End{StartError: err.Error()})
		return
	}
	s.jobKind = g.JobKind
	s.addresses = slices.Collect(maps.Values(local))
	maps.Copy(local, withheld)
	maps.Copy(local, g.Variables)
	s.env = s.BuildEnv(Grant{Variables: local, Secrets: g.Secrets})
	s.link.send(message{Ping: new(readClock())})
	s.link.send(message{IsReady: true})
}

func (s *session) acceptPermit(p Permit) {
	times := countPermit(p)
	s.link.pacer.setPermit(times.timeLeft(readClock()))
	switch {
	case s.command != nil:
		s.command.setPermit(times)
	case times.isRevoked:
		s.reportEnd(End{})
	case readClock() < times.termAt: // else it has come too late, and the next one may do
		s.startCommand(times)
	}
}

func (s *session) startCommand(times permitTimes) {
	rules := readLeftoverRules(s.jobKind)
	g, err := startGroup(s.Command, s.env, times.killAt, s.say)
	if err != nil {
		s.reportEnd(End{StartError: err.Error()})
		return
	}
	reportStop := func(stop Stop) { s.link.send(message{Stop: &stop}) }
	s.command = &command{
		group:      g,
		permit:     times,
		say:        s.say,
		reportStop: reportStop,
		addresses:  s.addresses,
		rules:      rules,
		end:        End{WasStarted: true},
	}
}

func (s *session) reportEnd(end End) {
	end.Connections = s.forwarder.closePorts()
	s.end = &end
	s.link.send(message{End: s.end})
}

// isOver reports whether the result has come, or will not.
func (s *session) isOver(now time.Duration) bool {
	if s.result != nil || s.received == nil {
		return true
	}
	isPermitOver := s.command != nil && now >= s.command.permit.killAt
	if isPermitOver || s.cancelledAt != 0 {
		return now-max(s.heardAt, s.cancelledAt) > shortSilence
	}
	return now-s.heardAt > silenceTimeout
}

func (s *session) buildResult() Result {
	if s.result == nil {
		return s.buildUnconfirmedResult()
	}
	result := *s.result
	switch {
	case s.command != nil && result.Code == s.end.Code: // a code of Windows may have had to be translated
		result.Code = s.command.ownCode
		result.Text = cmp.Or(result.Text, s.command.unfinishedWork)
	case s.command == nil && result.Code == cli.ExitUnreachable && result.Text != "": // its advice is for that machine
		result.Text = "on " + s.Destination + ": " + result.Text
	}
	return result
}

// buildUnconfirmedResult is for a job that has lost its server.
func (s *session) buildUnconfirmedResult() Result {
	lost := "the connection to " + s.Destination + " was lost"
	switch {
	case s.command == nil && s.cancelledAt != 0:
		return interrupted
	case s.command == nil:
		return Result{Code: cli.ExitUnreachable, Text: lost + "; the command was not started"}
	case s.end.WasTerminated:
		return Result{Code: cli.ExitLost, Text: lost + ", so the lease could not be confirmed; the command was ended"}
	case s.NeedsResult && s.command.hasSucceeded():
		return Result{Code: cli.ExitUnreachable, Text: "the command has succeeded, but " + lost + ", so its ordinal or its keep may not be recorded. Run it again"}
	}
	s.say("the command has ended, but %s before the release was confirmed. The scope may be blocked; see `forgeyard blocked`", lost)
	return Result{Code: s.command.ownCode, Text: s.command.unfinishedWork}
}
