//go:build linux

package confine

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// testWatcher holds each attempt until finish.
type testWatcher struct {
	*watcher
	served  chan attempt
	refused []attempt
	endJob  context.CancelFunc
}

func newTestWatcher(t *testing.T) *testWatcher {
	ctx, cancel := context.WithCancel(t.Context())
	w := &testWatcher{served: make(chan attempt, 2*maxWaiting), endJob: cancel}
	serve := func(a attempt, _ func()) {
		w.served <- a
		<-ctx.Done()
	}
	w.watcher = &watcher{serve: serve, refuse: func(a attempt) { w.refused = append(w.refused, a) }, jobEnded: ctx, open: map[flow]uint32{}}
	return w
}

// finish returns the attempts that were served.
func (w *testWatcher) finish() (served []attempt) {
	w.endJob()
	<-w.done()
	for len(w.served) > 0 {
		served = append(served, <-w.served)
	}
	return served
}

func (w *testWatcher) sendToGateway(e event) {
	w.handleEvent(e, &unix.SockaddrLinklayer{Ifindex: loopbackIndex + 1, Pkttype: unix.PACKET_OUTGOING})
}

func (w *testWatcher) sendOnLoopback(e event) {
	w.handleEvent(e, &unix.SockaddrLinklayer{Ifindex: loopbackIndex, Pkttype: unix.PACKET_HOST})
}

func TestWatcher_ServesARepeatedSYNOnce(t *testing.T) {
	t.Parallel()
	w, f := newTestWatcher(t), listFlows()[0]
	for _, sequence := range []uint32{7, 7, 9} { // the last one is a new connection from the same port
		w.sendToGateway(event{kind: synSent, flow: f, sequence: sequence})
	}
	require.False(t, w.isIdle())
	require.ElementsMatch(t, []attempt{{flow: f, sequence: 7}, {flow: f, sequence: 9}}, w.finish())
	require.True(t, w.isIdle())
	require.Empty(t, w.open)
}

func TestWatcher_LeavesAConnectionToTheJobsOwnServer(t *testing.T) {
	t.Parallel()
	w := newTestWatcher(t)
	own := listFlows()[0]
	other := listFlows()[1]
	w.sendOnLoopback(event{kind: synSent, flow: own, sequence: 7})
	w.sendOnLoopback(event{kind: synSent, flow: other, sequence: 9})
	w.sendOnLoopback(event{kind: portClosed, flow: other, sequence: 9})
	require.Equal(t, []attempt{{flow: other, sequence: 9, isOnLoopback: true}}, w.finish())
}

func TestWatcher_RefusesItsOwnSYNToAJobThatHasGivenUp(t *testing.T) {
	t.Parallel()
	w, f := newTestWatcher(t), listFlows()[0]
	w.sendOnLoopback(event{kind: portClosed, flow: f, sequence: 7})
	w.sendOnLoopback(event{kind: portClosed, flow: f.reverse(), sequence: 9})
	require.Len(t, w.finish(), 1)
	require.Equal(t, []attempt{{flow: f.reverse(), sequence: 9, isOnLoopback: true}}, w.refused)
}

func TestWatcher_BoundsTheSYNsThatItHolds(t *testing.T) {
	t.Parallel()
	w, f := newTestWatcher(t), listFlows()[0]
	for port := range uint16(maxWaiting + 10) {
		f.from = netip.AddrPortFrom(f.from.Addr(), port)
		w.sendToGateway(event{kind: synSent, flow: f})
	}
	require.Len(t, w.finish(), maxWaiting)
	require.Empty(t, w.refused, "the kernel repeats the others")
}
