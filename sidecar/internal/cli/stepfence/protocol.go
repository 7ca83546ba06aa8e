//go:build linux

package stepfence

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// This file has the messages of the Server, and its clients. An upgrade can give a later step a newer program, so no
// field may change its meaning.

type requestKind string

const (
	joinRequest requestKind = "join" // of a step
	addRequest  requestKind = "add"  // of a later use of the Action
	endRequest  requestKind = "end"  // of the post step. The network closes with that connection
	cutRequest  requestKind = "cut"  // follows endRequest after a signal, and has no response
)

type request struct {
	Kind      requestKind      `json:"kind"`
	Session   int              `json:"session,omitempty"`    // with joinRequest
	JobKind   leftover.JobKind `json:"job_kind,omitempty"`   // with addRequest
	HasFailed bool             `json:"has_failed,omitempty"` // with endRequest
}

type response struct {
	// Log has the messages of the network since the last response. The Server has no other way to the job's log.
	Log     string  `json:"log,omitempty"`
	Network Network `json:"network,omitzero"`
	Ending  Ending  `json:"ending,omitzero"`
}

// Ending is what the release has to know of the steps.
type Ending struct {
	// HasFencedStep is true if a step has joined.
	HasFencedStep bool `json:"has_fenced_step,omitempty"`
	// Failure says why the job has failed, even if its steps have not.
	Failure string `json:"failure,omitempty"`
	// LeftBehindAt is when a client of a failed job was told to end. Its remote work may go on.
	LeftBehindAt time.Time `json:"left_behind_at,omitzero"`
}

// withSocketAddress passes a short name, because the path of the folder can be too long for a socket.
func (f Folder) withSocketAddress(use func(*net.UnixAddr) error) error {
	dir, err := os.OpenFile(string(f), unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	return use(&net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), socketFile)})
}

// serverConn is the connection of a client.
type serverConn struct {
	*net.UnixConn
	responses *json.Decoder
	log       io.Writer
}

func (f Folder) dial(log io.Writer) (*serverConn, error) {
	c := &serverConn{log: log}
	err := f.withSocketAddress(func(at *net.UnixAddr) (err error) {
		c.UnixConn, err = net.DialUnix("unix", nil, at)
		return err
	})
	if err != nil {
		return nil, explainLostServer(err)
	}
	c.responses = json.NewDecoder(c)
	return c, nil
}

func explainLostServer(cause error) error {
	return fmt.Errorf("the background process that fences the steps of this job is gone (%w). "+
		"Let no step end processes of forgeyard or empty RUNNER_TEMP, and run the job again", cause)
}

func (c *serverConn) ask(r request) (response, error) {
	if err := json.NewEncoder(c).Encode(r); err != nil {
		return response{}, explainLostServer(err)
	}
	return c.receive()
}

func (c *serverConn) receive() (r response, _ error) {
	if err := c.responses.Decode(&r); err != nil {
		return r, explainLostServer(err)
	}
	fmt.Fprint(c.log, r.Log)
	return r, nil
}

func (f Folder) askOnce(r request, log io.Writer) (response, error) {
	c, err := f.dial(log)
	if err != nil {
		return response{}, err
	}
	defer c.Close()
	return c.ask(r)
}

func (f Folder) askForNetwork() (Network, error) {
	session, _ := unix.Getsid(0) // it cannot fail for the calling process
	r, err := f.askOnce(request{Kind: joinRequest, Session: session}, os.Stderr)
	return r.Network, err
}

// AddScopes tells the Server of a use of the Action. The sidecar knows by itself that its leases belong to the job.
func (f Folder) AddScopes(kind leftover.JobKind, log io.Writer) error {
	_, err := f.askOnce(request{Kind: addRequest, JobKind: kind}, log)
	return err
}

// EndSteps ends the processes that the steps have left, and blocks until the sidecar has what they have sent. The end
// of ctx cuts that. Call closeNetwork after the release.
func (f Folder) EndSteps(ctx context.Context, hasFailed bool, log io.Writer) (_ Ending, closeNetwork func()) {
	c, err := f.dial(log)
	if err != nil {
		return Ending{Failure: err.Error()}, f.Remove
	}
	limitWait := func(d time.Duration) { _ = c.SetReadDeadline(time.Now().Add(d)) } // the Server may be paused
	defer context.AfterFunc(ctx, func() {
		_ = json.NewEncoder(c).Encode(request{Kind: cutRequest}) // the response fails too
		limitWait(wrap.CutDelay + wrap.ReleaseTimeAfterSignal)
	})()
	r, err := c.ask(request{Kind: endRequest, HasFailed: hasFailed})
	if err != nil {
		r.Ending.Failure = err.Error()
	}
	return r.Ending, func() {
		defer f.Remove()
		defer c.Close()
		_ = c.CloseWrite()
		limitWait(wrap.OutcomeTimeout)
		_, _ = c.receive() // it has only the last lines of the log
	}
}
