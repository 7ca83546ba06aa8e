package via

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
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
	Printf    func(format string, args ...any)
	SSHErrors io.Writer
}

// Run holds the scopes and runs the command. It returns when no process of the command is left.
func (j Job) Run() Result {
	if _, err := shell.Find(j.Command[0]); err != nil {
		return Result{Code: cli.ExitNotStarted, Text: err.Error()}
	}
	signals := make(chan os.Signal, 64) // so that no cancel is lost among others
	signal.Notify(signals, slices.DeleteFunc(listSignals(), signal.Ignored)...)
	defer signal.Stop(signals)
	ssh, err := startSSH(j.Destination, j.SSHErrors)
	if err != nil {
		return Result{Code: cli.ExitUnreachable, Text: err.Error()}
	}
	defer ssh.close()
	l, failure := j.awaitServer(ssh, signals)
	if l == nil {
		return failure
	}
	l.send(message{Request: &j.Request})
	s := &session{Job: j, link: l, forwarder: newForwarder(l), received: l.received, heardAt: readClock()}
	return s.watchCommand(signals)
}

var interrupted = Result{Code: cli.ExitInterrupted, Text: cli.InterruptedText}

// awaitServer returns a link, or else the result of the run.
func (j Job) awaitServer(ssh *sshClient, signals <-chan os.Signal) (*link, Result) {
	connected := make(chan *link, 1)
	go func() {
		l, _ := ssh.connect() // the exit code of ssh says more than the error
		connected <- l
	}()
	var timeout <-chan time.Time
	if !j.MayPrompt {
		timeout = time.After(silenceTimeout)
	}
	for {
		select {
		case l := <-connected:
			if l != nil {
				return l, Result{}
			}
			return nil, Result{Code: cli.ExitUnreachable, Text: ssh.describeFailure()}
		case <-timeout:
			return nil, Result{Code: cli.ExitUnreachable, Text: ssh.describeFailure()}
		case s := <-signals:
			if isCancel(s) {
				return nil, interrupted
			}
		}
	}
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
	// command is nil until its start. end is nil until it is sent.
	command *command
	end     *End
	// cancelledAt is the time of the last cancel, or zero.
	cancelledAt time.Duration
	result      *Result
}

func (s *session) say(format string, args ...any) {
	s.Printf("forgeyard: %s\n", fmt.Sprintf(format, args...))
}

func (s *session) isRunning() bool { return s.command != nil && s.end == nil }

func (s *session) watchCommand(signals <-chan os.Signal) Result {
	checks := time.NewTicker(checkInterval)
	defer checks.Stop()
	for {
		select {
		case <-checks.C:
		case sig := <-signals:
			s.handleSignal(sig)
		case m, isOpen := <-s.received:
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

func (s *session) handleSignal(sig os.Signal) {
	if !isCancel(sig) {
		s.handleOtherSignal(sig)
		return
	}
	s.cancelledAt = readClock()
	switch {
	case s.isRunning():
		s.command.cancel(sig, s.cancelledAt)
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
	local, err := s.forwarder.forwardAddresses(g.Addresses)
	if err != nil {
		s.reportEnd(End{StartError: err.Error()})
		return
	}
	s.addresses = slices.Collect(maps.Values(local))
	maps.Copy(local, g.Variables)
	s.env = s.BuildEnv(Grant{Variables: local, Secrets: g.Secrets})
	s.link.send(message{Ping: new(readClock())})
	s.link.send(message{IsReady: true})
}

func (s *session) acceptPermit(p Permit) {
	times := countPermit(p)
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
