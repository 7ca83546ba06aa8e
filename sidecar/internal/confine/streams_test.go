//go:build linux

package confine

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// streamFixture is a Network without a namespace, whose sidecar the test plays.
type streamFixture struct {
	*Network
	t        *testing.T
	accepted chan *jobnet.Stream
	key      string
}

func newStreamFixture(t *testing.T) *streamFixture {
	f := &streamFixture{t: t, accepted: make(chan *jobnet.Stream, 2*maxIdleStreams), key: "first"}
	socket := newShortFolder(t) + "/sidecar"
	go f.acceptStreams(listenUnix(t, socket))
	var err error
	f.Network, err = newNetwork(Config{
		Socket:   socket,
		Clock:    clock.System(),
		Say:      t.Logf,
		FindKeys: func() []string { return []string{f.key} },
	})
	require.NoError(t, err)
	unix.Close(f.plan.FD)
	t.Cleanup(f.Close)
	return f
}

// acceptStreams ignores errors, because the run then fails.
func (f *streamFixture) acceptStreams(l *net.UnixListener) {
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return
		}
		c.SetDeadline(time.Now().Add(waitTimeout))
		http.ReadRequest(bufio.NewReader(c))
		f.accepted <- &jobnet.Stream{UnixConn: c}
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	}
}

func testTarget() netip.AddrPort { return netip.MustParseAddrPort("127.0.0.1:22") }

// beginAttempt returns the sidecar's end of a new stream. The channel is closed when the attempt has ended.
func (f *streamFixture) beginAttempt() (*jobnet.Stream, <-chan struct{}) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.askSidecar(attempt{to: testTarget(), isOnLoopback: true}, func() {})
	}()
	run := <-f.accepted
	request, err := run.ReceiveRequest()
	require.NoError(f.t, err)
	require.True(f.t, request.Dial.KeepsStream)
	return run, done
}

// addIdleStreams ends so many connections at once, and returns the sidecar's ends of their streams.
func (f *streamFixture) addIdleStreams(count int) (runs []*jobnet.Stream) {
	var attempts []<-chan struct{}
	for range count {
		run, done := f.beginAttempt()
		runs = append(runs, run)
		attempts = append(attempts, done)
	}
	for i, run := range runs {
		require.NoError(f.t, run.Send(jobnet.ConnectResponse{Step: jobnet.Ended}))
		<-attempts[i]
	}
	return runs
}

func (f *streamFixture) sendDialWithSocket() {
	socket, err := jobnet.NewTCPSocket(testTarget().Addr())
	require.NoError(f.t, err)
	stream, err := f.sidecar.sendDial(f.t.Context(), jobnet.DialRequest{To: testTarget(), Socket: socket})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { stream.Close() })
}

func TestSendDial_SendsTheCurrentKeysOnAnIdleStream(t *testing.T) {
	t.Parallel()
	f := newStreamFixture(t)
	run := f.addIdleStreams(1)[0]
	f.key = "second"
	f.sendDialWithSocket()

	message, err := run.ReceiveRunMessage()
	require.NoError(t, err)
	require.Equal(t, []string{"second"}, message.Next.HoldKeys)
	require.Equal(t, testTarget(), message.Next.Dial.To)
	require.NoError(t, message.Next.Dial.Socket.Close())
	require.Empty(t, f.accepted)
}

func TestSendDial_ReplacesTheStreamsOfAnEndedSidecar(t *testing.T) {
	t.Parallel()
	f := newStreamFixture(t)
	for _, run := range f.addIdleStreams(3) {
		require.NoError(t, run.CloseRead()) // a child that another test starts could delay the effect of Close
	}
	f.sendDialWithSocket()

	request, err := (<-f.accepted).ReceiveRequest()
	require.NoError(t, err)
	require.Equal(t, testTarget(), request.Dial.To)
	require.Empty(t, f.sidecar.idle)
}

func TestAskSidecar_KeepsAStreamOnlyAfterEnded(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]jobnet.ConnectStep{
		"no response":      nil,
		"a sidecar of 0.9": {jobnet.Forwarded},
		"a failure":        {jobnet.Unanswered},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newStreamFixture(t)
			run := f.addIdleStreams(1)[0]
			for _, step := range steps {
				require.NoError(t, run.Send(jobnet.ConnectResponse{Step: step}))
			}
			require.NoError(t, run.CloseWrite())
			f.askSidecar(attempt{to: testTarget(), isOnLoopback: true}, func() {})

			require.Empty(t, f.sidecar.idle)
			message, err := run.ReceiveRunMessage()
			require.NoError(t, err)
			require.NotNil(t, message.Next)
			require.ErrorIs(t, run.Receive(new(any)), io.EOF)
			require.Empty(t, f.accepted, "the request was repeated")
		})
	}
}

func TestKeepStream_ClosesThoseBeyondTheBoundAndTheRestAtTheEnd(t *testing.T) {
	t.Parallel()
	f := newStreamFixture(t)
	runs := f.addIdleStreams(maxIdleStreams + 1)
	require.ErrorIs(t, runs[maxIdleStreams].Receive(new(any)), io.EOF)

	require.Nil(t, f.Drain(t.Context()))
	f.Close()
	for _, run := range runs {
		require.ErrorIs(t, run.Receive(new(any)), io.EOF)
	}
}
