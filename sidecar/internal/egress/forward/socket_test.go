package forward_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// absentSocket is a path that only the run can open.
const absentSocket = "/nowhere/shop.sock"

func (b *bench) beginSocketConnection(path string) run {
	return b.askAsRun(os.Getuid(), jobnet.ConnectRequest{DialSocket: &jobnet.DialSocketRequest{Paths: []string{path}}})
}

// passNewSocket answers a step with one end of a new connection, and returns the other.
func (r run) passNewSocket(step jobnet.ConnectStep) *net.UnixConn {
	r.t.Helper()
	r.expect(step)
	own, passed := newSocketPair(r.t, unix.SOCK_STREAM)
	require.NoError(r.t, r.SendSocket(passed))
	return own
}

func (b *bench) connectToAbsentSocket() (_ run, job, provider *net.UnixConn) {
	r := b.beginSocketConnection(absentSocket)
	provider = r.passNewSocket(jobnet.NeedsSocket)
	job = r.passNewSocket(jobnet.Connected)
	require.Equal(b.t, absentSocket, r.expect(jobnet.Forwarded).Target)
	return r, job, provider
}

func TestJobSocket_IsListedForTheRun(t *testing.T) {
	t.Parallel()
	b := setup(t, "unix://"+absentSocket, nil)
	r := b.askAsRun(os.Getuid(), jobnet.ConnectRequest{ListProviders: &jobnet.ListProvidersRequest{}})
	var response jobnet.ProvidersResponse
	require.NoError(t, r.Receive(&response))
	require.Equal(t, []string{absentSocket}, response.SocketPatterns)
}

func TestJobSocket_IsCutAtALoss(t *testing.T) {
	t.Parallel()
	b := setup(t, "unix://"+absentSocket, nil)
	_, job, provider := b.connectToAbsentSocket()
	exchange(t, job, provider)
	b.lose()
	requireNothingMore(t, job)
	requireNothingMore(t, provider)
	require.Equal(t, effect.Unknown, b.only().State)
	require.Contains(t, b.beginSocketConnection(absentSocket).expect(jobnet.Rejected).Text, "revoked")
}

func TestJobSocket_IsDrainedWithItsLastData(t *testing.T) {
	t.Parallel()
	b := setup(t, "unix://"+absentSocket, nil)
	r, job, provider := b.connectToAbsentSocket()
	require.NoError(t, r.SendFlush())
	write(t, job, "last")
	job.Close()
	rest, err := io.ReadAll(provider)
	require.NoError(t, err)
	require.Equal(t, "last", string(rest))
	provider.Close()
	r.expect(jobnet.Drained)
	require.Equal(t, effect.Succeeded, b.only().State)
}

func TestJobSocket_NeverUsesTheRightsOfTheSidecar(t *testing.T) {
	t.Parallel()
	path := sidecartest.StartEngine(t).Path
	b := setup(t, "unix://"+path, nil)
	r := b.beginSocketConnection(path)
	r.expect(jobnet.NeedsSocket)
	require.NoError(t, r.SendSocketFailure(errors.New("permission denied")))
	require.Equal(t, "nothing was sent to provider console at "+path+": permission denied", r.expect(jobnet.Rejected).Text)
	require.Equal(t, effect.Failed, b.only().State)
}

func TestJobSocket_RejectsADatagramSocket(t *testing.T) {
	t.Parallel()
	r := setup(t, "unix://"+absentSocket, nil).beginSocketConnection(absentSocket)
	r.expect(jobnet.NeedsSocket)
	_, passed := newSocketPair(t, unix.SOCK_DGRAM)
	require.NoError(t, r.SendSocket(passed))
	require.Contains(t, r.expect(jobnet.Rejected).Text, "SOCK_STREAM")
}

func TestJobSocket_OfAReadOnlyProviderIsNoEffect(t *testing.T) {
	t.Parallel()
	b := setupWith(t, forward.Provider{Name: "mirror", URL: "unix://" + absentSocket, ReadOnly: true}, nil)
	_, job, provider := b.connectToAbsentSocket()
	exchange(t, job, provider)
	require.Empty(t, b.journal.List(journal.Filter{}))
}

func TestJobSocket_NeedsALeaseThatMayUseIt(t *testing.T) {
	t.Parallel()
	b := setupWith(t, forward.Provider{Name: "shop", URL: "unix://" + absentSocket, Scopes: parsePatterns(t, "acme/environment:*")}, nil)
	require.Contains(t, b.beginSocketConnection(absentSocket).expect(jobnet.Rejected).Text, `provider "shop" is not for acme/device:pixel-7`)
	inner := b.addLease("acme/environment:prod")
	_, job, provider := b.connectToAbsentSocket()
	exchange(t, job, provider)
	require.Equal(t, []effect.State{effect.Started}, inner.listStates())
	inner.lose()
	requireNothingMore(t, provider)
}

func (b *bench) beginUnlistedConnection(path string) run {
	return b.askAsRun(os.Getuid(), jobnet.ConnectRequest{PassesUnlisted: true, DialSocket: &jobnet.DialSocketRequest{Paths: []string{path}}})
}

func TestJobSocket_WithoutAProviderPassesOnlyUnderTheDefaultFence(t *testing.T) {
	t.Parallel()
	b := setup(t, "unix:///nowhere/other.sock", nil)
	r := b.beginUnlistedConnection(absentSocket)
	provider := r.passNewSocket(jobnet.NeedsSocket)
	job := r.passNewSocket(jobnet.Connected)
	const request = "POST /containers/app/stop HTTP/1.1\r\nHost: docker\r\n\r\n"
	write(t, job, request)
	read(t, provider, len(request))
	b.lose()
	requireNothingMore(t, provider)
	e := b.only()
	require.Equal(t, effect.Unknown, e.State)
	require.Equal(t, effect.CauseConnection, e.UnknownCause, "a timed block covers only this cause under each policy")
	require.Equal(t, "the connection to "+absentSocket, e.Name())
	require.Contains(t, b.beginUnlistedConnection(absentSocket).expect(jobnet.Rejected).Text, "revoked")

	confined := setup(t, "unix:///nowhere/other.sock", nil)
	require.Contains(t, confined.beginSocketConnection(absentSocket).expect(jobnet.Rejected).Text, "no provider has this socket")
}

func TestJobSocket_OfOtherScopesDoesNotPassAsUnlisted(t *testing.T) {
	t.Parallel()
	b := setupWith(t, forward.Provider{Name: "shop", URL: "unix://" + absentSocket, Scopes: parsePatterns(t, "acme/environment:*")}, nil)
	require.Contains(t, b.beginUnlistedConnection(absentSocket).expect(jobnet.Rejected).Text, `provider "shop" is not for`)
}
