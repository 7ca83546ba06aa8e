package forward_test

import (
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// keptStream is a stream whose connections all go to one provider.
type keptStream struct {
	run
	bench    *bench
	request  jobnet.ConnectRequest
	accepted <-chan *net.TCPConn
}

// openKeptStream returns when the first request is sent.
func openKeptStream(t *testing.T) *keptStream {
	b := setupForJobs(t)
	const uid = 4711 // root may use each hold
	b.hold.Term.UID = uid
	b.publish(func(*ownership.Term) {})
	url, accepted := device(t)
	request := jobnet.ConnectRequest{
		HoldKeys:  []string{b.hold.Term.Key.Secret()},
		Namespace: jobnet.Namespace(),
		Dial:      &jobnet.DialRequest{To: netip.MustParseAddrPort(strings.TrimPrefix(url, "tcp://")), KeepsStream: true},
	}
	return &keptStream{run: b.askAsRun(uid, request), bench: b, request: request, accepted: accepted}
}

// openIdleStream returns when one connection has ended.
func openIdleStream(t *testing.T) *keptStream {
	s := openKeptStream(t)
	s.lendSocket()
	s.passConnection("first")
	s.expect(jobnet.Forwarded)
	s.expect(jobnet.Ended)
	return s
}

// passConnection sends a text over a connection of the job, and closes both ends.
func (s *keptStream) passConnection(text string) {
	s.expect(jobnet.Connected)
	job, admitted := newJobConnection(s.t)
	require.NoError(s.t, s.SendSocket(admitted))
	write(s.t, job, text)
	job.Close()
	provider := <-s.accepted
	defer provider.Close()
	got, err := io.ReadAll(provider)
	require.NoError(s.t, err)
	require.Equal(s.t, text, string(got))
}

func (r run) expectEnd() {
	r.t.Helper()
	require.ErrorIs(r.t, r.Receive(new(jobnet.ConnectResponse)), io.EOF)
}

func TestServeJob_GivesEachConnectionOfAStreamItsOwnEffect(t *testing.T) {
	t.Parallel()
	s := openIdleStream(t)

	require.NoError(t, s.SendNext(s.request))
	s.lendSocket()
	s.passConnection("second")
	s.expect(jobnet.Ended)

	var err error
	s.request.Dial.Socket, err = jobnet.NewTCPSocket(s.request.Dial.To.Addr())
	require.NoError(t, err)
	require.NoError(t, s.SendNext(s.request))
	s.passConnection("third")
	s.expect(jobnet.Ended)

	effects := s.bench.journal.List(journal.Filter{})
	require.Len(t, effects, 3)
	for _, e := range effects {
		require.Equal(t, effect.Succeeded, e.State)
	}
}

func TestServeJob_NamesEachNewTargetOfAStream(t *testing.T) {
	t.Parallel()
	s := openIdleStream(t)
	url, accepted := device(t)
	s.accepted = accepted
	s.request.Dial = &jobnet.DialRequest{To: netip.MustParseAddrPort(strings.TrimPrefix(url, "tcp://"))}
	require.NoError(t, s.SendNext(s.request))
	s.lendSocket()
	s.passConnection("second")
	require.Equal(t, s.request.Dial.To.String(), s.expect(jobnet.Forwarded).Target)
}

func TestServeJob_ChecksEachConnectionOfAStream(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*keptStream)
		want   string
	}{
		"lost lease": {func(s *keptStream) { s.bench.lose() }, "revoked"},
		"no key":     {func(s *keptStream) { s.request.HoldKeys = nil }, "no hold key"},
		"hold of another user": {func(s *keptStream) {
			s.bench.publish(func(term *ownership.Term) { term.UID++ })
		}, "another user"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openIdleStream(t)
			c.change(s)
			require.NoError(t, s.SendNext(s.request))
			require.Contains(t, s.expect(jobnet.Rejected).Text, c.want)
			s.expectEnd()
		})
	}
}

func TestServeJob_EndsAnIdleStream(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*keptStream){
		"at a stop":       func(s *keptStream) { s.bench.stop() },
		"at a late flush": func(s *keptStream) { require.NoError(s.t, s.SendFlush()) },
		"at a socket that it has not asked for": func(s *keptStream) {
			_, admitted := newJobConnection(s.t)
			require.NoError(s.t, s.SendSocket(admitted))
		},
		"at a request just before a stop": func(s *keptStream) {
			s.bench.isPaused.Store(true)
			require.NoError(s.t, s.SendNext(s.request))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openIdleStream(t)
			end(s)
			s.expectEnd()
			require.Equal(t, effect.Succeeded, s.bench.only().State)
		})
	}
}

func TestServeJob_KeepsNoStreamOnWhichASocketIsDue(t *testing.T) {
	t.Parallel()
	s := openKeptStream(t)
	s.lendSocket()
	s.expect(jobnet.Connected)
	s.bench.lose()
	s.expect(jobnet.Rejected)
	s.expectEnd()
}

func TestServeJob_KeepsNoStreamUnlessTheRunAsks(t *testing.T) {
	t.Parallel()
	r, job, provider := setupForJobs(t).connectJob()
	job.Close()
	provider.Close()
	r.expectEnd()
}
