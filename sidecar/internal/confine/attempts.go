//go:build linux

package confine

import (
	"context"
	"sync"

	"golang.org/x/sys/unix"
)

// maxWaiting bounds the connections whose SYN is held. The job's kernel sends further ones again after a second.
const maxWaiting = 4096

// attempt is a connection that the job has begun.
type attempt struct {
	flow
	sequence     uint32 // of its SYN, which the kernel repeats with the same number
	isOnLoopback bool   // and not on its way to the gateway
}

// watcher reads the captured packets, and starts one goroutine for each attempt.
type watcher struct {
	serve       func(a attempt, onAdmit func()) // returns when the connection has ended
	refuse      func(attempt)
	reject      func(flow, unreachable)
	explainer   *explainer
	datagrams   *datagramQueue // nil under --confine
	jobEnded    context.Context
	connections sync.WaitGroup

	// Under the default fence, UDP on loopback has its own capture. So it crowds out nothing that leaves the job.
	mainCapture, loopbackCapture capture

	lastSYN event // if the last packet of TCP on loopback was one; only the reader uses it

	mu      sync.Mutex
	open    map[flow]uint32 // the sequence number of each attempt that is being served
	serving int             // goroutines; one of a former connection may have no entry in open
	waiting int             // of them, those that are not admitted
}

func (w *watcher) handleEvent(e event, link *unix.SockaddrLinklayer) {
	isLeaving := link.Pkttype == unix.PACKET_OUTGOING
	switch {
	case e.kind == datagramSent || e.kind == datagramRefused:
		w.handleDatagram(e, link.Ifindex == loopbackIndex, isLeaving)
	case link.Ifindex == loopbackIndex:
		w.handleOnLoopback(e)
	case e.kind == synSent && isLeaving:
		w.beginAttempt(attempt{flow: e.flow, sequence: e.sequence})
	case e.kind == pingSent && isLeaving:
		w.explainer.explainPing(e.to.Addr())
	}
}

// handleDatagram leaves lookups to the resolver. On loopback, a socket of the job comes first.
func (w *watcher) handleDatagram(e event, isOnLoopback, isLeaving bool) {
	d := datagram{flow: e.flow, payload: e.payload, capturedAt: e.capturedAt}
	isRefused := e.kind == datagramRefused && !isLeaving
	switch {
	case isRefused && w.datagrams == nil:
		w.explainer.explainDatagram(e.to)
	case isRefused && e.to.Port() == dnsPort:
		w.explainer.explainDatagram(e.to)
		w.reject(e.flow, portUnreachable())
	case e.to.Port() == dnsPort || isOnLoopback && e.from.Port() == dnsPort:
	case isRefused && isOnLoopback:
		w.datagrams.addRefused(d)
	case e.kind == datagramSent && isOnLoopback:
		w.datagrams.noteOnLoopback(d)
	case e.kind == datagramSent && isLeaving:
		w.datagrams.add(d)
	}
}

// handleOnLoopback begins an attempt when the kernel has found no listener of the job.
func (w *watcher) handleOnLoopback(e event) {
	last := w.lastSYN
	w.lastSYN = event{}
	switch {
	case e.kind == synSent:
		w.lastSYN = e
	case e.kind == portClosed:
		w.beginAttempt(attempt{flow: e.flow, sequence: e.sequence, isOnLoopback: true})
	case e.kind == staleACKReset && e.flow == last.flow:
		// The SYN has met a former connection in TIME_WAIT, and no listener. The kernel would repeat it
		// only after some milliseconds.
		w.beginAttempt(attempt{flow: last.flow, sequence: last.sequence, isOnLoopback: true})
	}
}

func (w *watcher) beginAttempt(a attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, isOwnSYN := w.open[a.reverse()]; isOwnSYN { // of admit, to a job that has given up
		w.refuse(a)
		return
	}
	sequence, isOpen := w.open[a.flow]
	isRepeated := isOpen && sequence == a.sequence
	if isRepeated || w.waiting >= maxWaiting || w.jobEnded.Err() != nil {
		return
	}
	w.open[a.flow] = a.sequence
	w.serving++
	w.waiting++
	w.connections.Go(func() {
		stopWaiting := sync.OnceFunc(w.countAdmitted)
		w.serve(a, stopWaiting)
		stopWaiting()
		w.forgetAttempt(a)
	})
}

func (w *watcher) countAdmitted() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting--
}

func (w *watcher) forgetAttempt(a attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serving--
	if w.open[a.flow] == a.sequence { // else the job has used the port again
		delete(w.open, a.flow)
	}
}

func (w *watcher) isIdle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.serving == 0
}

// done is closed when all connections have ended. Call it after jobEnded.
func (w *watcher) done() <-chan struct{} {
	w.mu.Lock() // so beginAttempt has added its connection, or will see jobEnded
	defer w.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.connections.Wait()
	}()
	return done
}
