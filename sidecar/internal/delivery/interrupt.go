//go:build linux

package delivery

import (
	"errors"
	"os"
	"sync"
	"time"
)

// interruptibleCall is a call that blocks on a socket, such as a read. Between the return of the system call and the
// next line of Go, what it has taken is in no queue of the kernel and in no counter. So another goroutine can count
// only while the call does not run, and interrupts it for that.
type interruptibleCall struct {
	setDeadline func(time.Time) error

	inspecting sync.Mutex // held by inspect, and to clear the deadline
	running    sync.Mutex // held during the call and by inspect; it guards the state of the owner
}

// run makes the call once. It reports whether a deadline has ended that.
func (c *interruptibleCall) run(call func() error) (wasInterrupted bool) {
	c.running.Lock()
	err := call()
	c.running.Unlock()
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.inspecting.Lock()
	defer c.inspecting.Unlock()
	_ = c.setDeadline(time.Time{}) // a closed socket fails in the next call
	return true
}

// interrupt ends the call that runs, or else the next one.
func (c *interruptibleCall) interrupt() {
	_ = c.setDeadline(time.Unix(1, 0)) // the call on a closed socket has ended
}

// inspect calls look while the call does not run.
func (c *interruptibleCall) inspect(look func()) {
	c.inspecting.Lock()
	defer c.inspecting.Unlock()
	c.interrupt()
	c.running.Lock()
	defer c.running.Unlock()
	look()
}
