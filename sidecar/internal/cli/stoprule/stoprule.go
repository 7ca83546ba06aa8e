package stoprule

import (
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// LeftoverGrace is how long processes that the command left behind may take to end by themselves: a `tee` still
	// writes its last lines.
	LeftoverGrace = time.Second
	// signalsUntilKill is how many further cancels end the wait for processes that were told to end.
	signalsUntilKill = 2
)

// ListCancels returns the signals that ask a command to end.
func ListCancels() []os.Signal {
	return []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}
}

// IsCancel reports whether a signal asks a command to end.
func IsCancel(s os.Signal) bool { return slices.Contains(ListCancels(), s) }

// Progress is what has been done to end one command. The zero value is for a command that nothing has told to end.
type Progress struct {
	hasSentTerm bool
	isWaiting   bool
	repeated    int // cancels since the wait began
}

// AdmitSignal reports whether the command may get a signal, and then counts it as sent. It admits only the first TERM,
// because tools such as Terraform give up their cleanup at the second.
func (p *Progress) AdmitSignal(s os.Signal) bool {
	if s != syscall.SIGTERM {
		return true
	}
	isFirst := !p.hasSentTerm
	p.NoteTerm()
	return isFirst
}

// NoteTerm records a TERM that processes of the command have got one by one.
func (p *Progress) NoteTerm() { p.hasSentTerm = true }

// HasSentTerm reports whether the command has got its TERM.
func (p *Progress) HasSentTerm() bool { return p.hasSentTerm }

// BeginWait starts the wait for processes that were told to end. Further cancels can end it.
func (p *Progress) BeginWait() { p.isWaiting = true }

// IsWaiting reports whether BeginWait was called.
func (p *Progress) IsWaiting() bool { return p.isWaiting }

// CountCancel takes a cancel. Only those during the wait count.
func (p *Progress) CountCancel() {
	if p.isWaiting {
		p.repeated++
	}
}

// IsKillAsked reports whether enough cancels have come to end the wait with KILL.
func (p *Progress) IsKillAsked() bool { return p.repeated >= signalsUntilKill }

// Role says what the running processes of a command count as.
type Role int

const (
	// Work is the command itself. A signal that ends it is a cancel.
	Work Role = iota
	// LeftByFailure may have been a part of the work. The sidecar must know when it is ended.
	LeftByFailure
	// LeftBySuccess, such as a tunnel, was no part of the work.
	LeftBySuccess
)

// Command is what is known of the first process of a command.
type Command struct {
	HasExited bool
	WasTold   bool // to end, while it ran
	HasFailed bool // by its exit code, or because it has left unfinished work
}

// ClassifyProcesses returns the role of the processes that still run. After a cancel they count as the command,
// because a shell dies at a signal while the tool in it cleans up.
func (c Command) ClassifyProcesses() Role {
	switch {
	case !c.HasExited || c.WasTold:
		return Work
	case c.HasFailed:
		return LeftByFailure
	}
	return LeftBySuccess
}
