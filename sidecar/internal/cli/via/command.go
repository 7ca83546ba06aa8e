package via

import (
	"os"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

const (
	// usablePercent is how much of a permit the job counts, because its clock may be 8 % slow.
	usablePercent = 92
	// untoldGrace is how long they may clean up after a cancel by another signal than TERM. A script starts its
	// background jobs with INT ignored, so those need a TERM. But a second signal makes some tools give up their cleanup.
	untoldGrace = 30 * time.Second
	// zombieTime is how long after KILL a process runs no code any more, although nobody may reap it.
	zombieTime = time.Second
)

// processGroup is the command with all that it has started: a process group, or a job object on Windows.
type processGroup interface {
	signal(os.Signal)
	// setDeadline says when the group is killed if this process cannot do that.
	setDeadline(time.Duration)
	// poll never blocks. Call it at each check.
	poll() groupState
	// isStarting and findUnfinishedWork judge what outlives the command, as package leftover does. addresses are the
	// fenced ones, and the result says why the command has failed.
	isStarting(rules leftoverRules, sinceExit time.Duration) bool
	findUnfinishedWork(rules leftoverRules, addresses []string) string
	close()
}

// groupState is what has become of a processGroup so far.
type groupState struct {
	hasExited bool // the command itself
	code      int  // as End.Code
	ownCode   int  // as this system has it
	// wasInterrupted is true after a Ctrl-C that the terminal has sent to the group.
	wasInterrupted bool
	// mayBeZombies is true if the processes that remain got each signal. After KILL they can only be zombies.
	mayBeZombies bool
	isEmpty      bool
}

// permitTimes is a permit on the clock of this machine.
type permitTimes struct {
	termAt    time.Duration
	killAt    time.Duration
	isRevoked bool
}

func countPermit(p Permit) permitTimes {
	return permitTimes{
		termAt:    p.Ping + p.TermAfter/100*usablePercent,
		killAt:    p.Ping + p.KillAfter/100*usablePercent,
		isRevoked: p.IsRevoked,
	}
}

// timeLeft returns how long the command may still work at now, which is a reading of the job's clock.
func (t permitTimes) timeLeft(now time.Duration) time.Duration {
	if t.isRevoked {
		return 0
	}
	return min(t.termAt, t.killAt) - now
}

// command decides when a running command is told to end, and when it is killed.
type command struct {
	group      processGroup
	say        func(format string, args ...any)
	reportStop func(Stop)
	addresses  []string // that lead to the sidecar
	rules      leftoverRules

	permit permitTimes
	// exitedAt is when the command itself has ended, or zero. It may have left processes behind.
	exitedAt time.Duration
	ownCode  int
	progress stoprule.Progress
	// wasTold is true if the command was told to end while it ran.
	wasTold  bool
	killedAt time.Duration // zero: it has got no KILL
	end      End
	// leftoversToldAt is when the processes that the command has left behind have got TERM, or zero.
	leftoversToldAt time.Duration
	// unfinishedWork says why the command has failed, although it has exited with 0.
	unfinishedWork string
}

func (c *command) classifyProcesses() stoprule.Role {
	return stoprule.Command{HasExited: c.exitedAt != 0, WasTold: c.wasTold, HasFailed: c.end.Code != 0}.ClassifyProcesses()
}

func (c *command) isWorking() bool { return c.classifyProcesses() == stoprule.Work }

func (c *command) hasSucceeded() bool { return c.end.Code == 0 && !c.wasTold }

func (c *command) setPermit(times permitTimes) {
	c.permit = times
	c.group.setDeadline(times.killAt)
}

// noteState takes the exit of the command, and a Ctrl-C. That can show only after the exit which it has caused.
func (c *command) noteState(state groupState, now time.Duration) {
	if state.wasInterrupted && !c.progress.IsWaiting() {
		c.progress.BeginWait()
		c.wasTold = true
		c.reportStop(Stop{})
	}
	if !state.hasExited || c.exitedAt != 0 {
		return
	}
	c.exitedAt = now
	c.end.Code = state.code
	c.end.IsOutputRead = state.code == shell.CodeOfSignal(syscall.SIGPIPE) && shell.IsOutputRead()
	c.ownCode = state.ownCode
	if state.code == exitKilled && now >= c.permit.killAt { // by the watchdog
		c.noteExpiry()
	}
}

// cancel passes on a signal that asks the job to end. After the end of the command, it kills what that left behind.
func (c *command) cancel(s os.Signal, now time.Duration) {
	c.progress.CountCancel()
	c.progress.BeginWait()
	if c.progress.IsKillAsked() || !c.isWorking() {
		c.inspectLeftovers()
		c.kill("a signal asks for that", now)
		return
	}
	c.sendSignal(s)
}

// terminate sends TERM once, because the permit is running out.
func (c *command) terminate(why string, now time.Duration) {
	if !c.isWorking() || c.end.WasTerminated {
		return
	}
	c.end.WasTerminated = true
	if !c.permit.isRevoked {
		c.say("%s: TERM to the command, KILL in %s", why, max(c.permit.killAt-now, 0).Round(time.Millisecond))
	}
	c.sendSignal(syscall.SIGTERM)
}

// endWhatIsDue sends the signals whose time has come. It reports whether no process is left.
func (c *command) endWhatIsDue(now time.Duration) (hasEnded bool) {
	state := c.group.poll()
	c.noteState(state, now)
	hasOnlyZombies := state.mayBeZombies && c.killedAt != 0 && now-c.killedAt >= zombieTime
	switch {
	case state.hasExited && (state.isEmpty || hasOnlyZombies):
		c.group.close()
		return true
	case now >= c.permit.killAt:
		if c.isWorking() {
			c.noteExpiry()
		}
		c.kill("the lease has ended, or was not renewed in time", now)
	case (c.permit.isRevoked || now >= c.permit.termAt) && c.isWorking():
		c.terminate("the lease reaches its end, or was not renewed in time", now)
	case c.exitedAt != 0:
		c.endLeftovers(now)
	}
	return false
}

func (c *command) noteExpiry() {
	c.end.WasTerminated = true
	c.end.WasKilled = true
	c.end.HasExpired = true
}

// endLeftovers ends the processes that have outlived the command. After a cancel they may take as long as they need.
func (c *command) endLeftovers(now time.Duration) {
	sinceExit := now - c.exitedAt
	killGrace := c.permit.killAt - c.permit.termAt
	hasBeenTerminated := c.progress.HasSentTerm() || c.killedAt != 0
	switch {
	case sinceExit < stoprule.LeftoverGrace:
	case c.wasTold:
		if !hasBeenTerminated && sinceExit >= untoldGrace {
			c.sendSignal(syscall.SIGTERM)
		}
	case hasBeenTerminated:
		if now >= c.leftoversToldAt+killGrace {
			c.inspectLeftovers()
			c.kill("left behind by the command, and still running after TERM", now)
		}
	case c.end.Code != 0 || !c.group.isStarting(c.rules, sinceExit):
		c.inspectLeftovers()
		c.say("the command left processes behind, and they are ended now")
		c.leftoversToldAt = now
		c.sendSignal(syscall.SIGTERM)
	}
}

// inspectLeftovers fails a command that has succeeded so far, if the next signal ends unfinished work. The server
// learns only the exit code.
func (c *command) inspectLeftovers() {
	if c.isWorking() || c.end.Code != 0 {
		return
	}
	c.unfinishedWork = c.group.findUnfinishedWork(c.rules, c.addresses)
	if c.unfinishedWork != "" {
		c.end.Code = ExitUnfinishedWork
		c.ownCode = ExitUnfinishedWork
	}
}

func (c *command) kill(why string, now time.Duration) {
	if c.killedAt != 0 {
		c.group.signal(syscall.SIGKILL) // for a process that was being started
		return
	}
	c.killedAt = now
	c.end.WasKilled = c.end.WasKilled || c.isWorking()
	c.sendSignal(syscall.SIGKILL)
	c.say("KILL to the processes of the command: %s", why)
}

// sendSignal tells the server first, so that the sidecar knows which connections the signal has closed.
func (c *command) sendSignal(s os.Signal) {
	if !c.progress.AdmitSignal(s) {
		return
	}
	switch c.classifyProcesses() {
	case stoprule.Work:
		c.wasTold = true
		c.reportStop(Stop{})
	case stoprule.LeftByFailure:
		c.reportStop(Stop{IsAfterFailure: true})
	case stoprule.LeftBySuccess:
	}
	c.group.signal(s)
}
