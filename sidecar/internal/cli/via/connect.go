package via

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
)

// The pauses between two attempts of ssh. They vary widely, so that the jobs of a matrix do not return together.
const (
	firstRetryPause   = time.Second
	longestRetryPause = 15 * time.Second
	retryJitter       = 0.9
)

// connection is a server that has greeted.
type connection struct {
	ssh  *sshClient
	link *link
	// retriedFor is the part of --wait that failed attempts have taken.
	retriedFor time.Duration
}

// connectToServer returns a connection, or else the result of the run. Nothing is held before the greeting, so ssh may be
// tried again.
func (j Job) connectToServer() (*connection, Result) {
	mayRetry := j.Wait > 0 && !j.MayPrompt
	pauses := clock.NewBackoff(firstRetryPause, longestRetryPause, retryJitter)
	startedAt := readClock()
	var retriedFor time.Duration
	for {
		ssh, err := startSSH(j.Destination, mayRetry, j.Printf)
		if err != nil {
			return nil, Result{Code: cli.ExitUnreachable, Text: err.Error()}
		}
		l, isCancelled := j.awaitGreeting(ssh)
		if l != nil {
			return &connection{ssh: ssh, link: l, retriedFor: retriedFor}, Result{}
		}
		ssh.close()
		if isCancelled {
			return nil, interrupted
		}
		failure := ssh.classifyFailure()
		pause := pauses.NextBackOff()
		retriedFor = readClock() - startedAt + pause
		if !mayRetry || failure != noConnection || retriedFor >= j.Wait {
			return nil, Result{Code: cli.ExitUnreachable, Text: failure.formatMessage(j.Destination)}
		}
		j.say("ssh cannot connect to %s; trying again in %s", j.Destination, pause.Round(100*time.Millisecond))
		if _, isCancelled := j.awaitLink(nil, time.After(pause)); isCancelled {
			return nil, interrupted
		}
	}
}

// awaitGreeting returns no link if ssh has ended, or stays silent.
func (j Job) awaitGreeting(ssh *sshClient) (_ *link, isCancelled bool) {
	connected := make(chan *link, 1)
	go func() {
		l, _ := ssh.connect() // the exit code of ssh says more than the error
		connected <- l
	}()
	var timeout <-chan time.Time
	if !j.MayPrompt {
		timeout = time.After(silenceTimeout)
	}
	return j.awaitLink(connected, timeout)
}

// awaitLink returns no link at the timeout, or at a cancel. Either channel may be nil.
func (j Job) awaitLink(connected <-chan *link, timeout <-chan time.Time) (_ *link, isCancelled bool) {
	for {
		select {
		case l := <-connected:
			return l, false
		case <-timeout:
			return nil, false
		case s := <-j.Cancels:
			if stoprule.IsCancel(s) {
				return nil, true
			}
		}
	}
}

// buildRequest leaves the server only the rest of --wait. The last use of a flag counts.
func (j Job) buildRequest(retriedFor time.Duration) *Request {
	request := j.Request
	if retriedFor > 0 {
		seconds := max((j.Wait-retriedFor)/time.Second, 1)
		request.Flags = append(request.Flags, Flag{Name: "wait", Value: fmt.Sprintf("%ds", int64(seconds))})
	}
	return &request
}
