package forward_test

import (
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	getRequest  = "GET /health HTTP/1.1\r\nHost: a\r\n\r\n"
	postRequest = "POST /deploy HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n"
	okResponse  = "HTTP/1.1 204 No Content\r\n\r\n"
)

// openRequest is a connection whose provider has read a request.
type openRequest struct {
	*bench
	job, provider *net.TCPConn
}

func sendFirstRequest(t *testing.T, request string) openRequest {
	url, accepted := device(t)
	b := setup(t, url, nil)
	r := openRequest{bench: b, job: b.dial(), provider: <-accepted}
	r.send(request)
	return r
}

func (r openRequest) send(request string) {
	write(r.t, r.job, request)
	read(r.t, r.provider, len(request))
}

func (r openRequest) resetByProvider() { egress.ResetConn(r.provider) }

func (r openRequest) cancelJob() {
	r.journal.RetractStreams(r.hold.Term.Lease, time.Time{}, time.Now(), "cancelled")
}

func (r openRequest) isBlocking() bool {
	r.idle()
	_, unknown := r.journal.Counts(r.hold.Term.Lease)
	return unknown > 0
}

func TestJobSuccess_SettlesOnlyWhatTheSidecarHasNeitherCutNorRead(t *testing.T) {
	t.Parallel()
	const query = "SET release v41\r\n"
	for name, c := range map[string]struct {
		request string
		end     func(openRequest)
		blocks  bool
	}{
		"a reset by the provider": {query, openRequest.resetByProvider, false},
		"an unanswered POST":      {postRequest, openRequest.resetByProvider, true},
		"a loss":                  {query, func(r openRequest) { r.lose() }, true},
		"a cancel":                {query, func(r openRequest) { r.cancelJob(); r.resetByProvider() }, true},
		"a later cancel":          {query, func(r openRequest) { r.resetByProvider(); r.idle(); r.cancelJob() }, true},
	} {
		r := sendFirstRequest(t, c.request)
		c.end(r)
		require.True(t, r.isBlocking(), name)
		r.journal.SettleByJob(r.hold.Term.Lease, ownership.NewKey().Secret())
		require.True(t, r.isBlocking(), "%s, and the success of another step", name)
		r.journal.SettleByJob(r.hold.Term.Lease, r.hold.Term.Key.Secret())
		require.Equal(t, c.blocks, r.isBlocking(), name)
	}
}

func TestJobSuccess_SettlesNothingThatAStopHasCutAfterTheJobHadClosedIt(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t) // the stop gives the provider its time to close
	r := sendFirstRequest(t, "SET release v41\r\n")
	require.NoError(t, r.job.Close())
	_, err := io.Copy(io.Discard, r.provider)
	require.NoError(t, err)
	r.stop()
	r.journal.SettleByJob(r.hold.Term.Lease, "")
	require.True(t, r.isBlocking())
}

func TestVisibleRead_BlocksNothingAtAnyEnding(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(openRequest){
		"a reset":  openRequest.resetByProvider,
		"a loss":   func(r openRequest) { r.lose() },
		"a cancel": func(r openRequest) { r.cancelJob(); r.resetByProvider(); r.idle(); r.cancelJob() },
	} {
		r := sendFirstRequest(t, getRequest)
		end(r)
		require.False(t, r.isBlocking(), name)
	}
}

func TestCancel_LeavesAConnectionThatHasSentNothingDone(t *testing.T) {
	t.Parallel()
	r := sendFirstRequest(t, "")
	r.cancelJob()
	require.NoError(t, r.job.Close())
	require.NoError(t, r.provider.Close())
	require.False(t, r.isBlocking(), "it was open at the cancel")
	r.cancelJob()
	require.False(t, r.isBlocking(), "it had just ended")
}

func TestCancel_DoesNotTrustAResponseAfterTheJobHasLeft(t *testing.T) {
	t.Parallel()
	r := sendFirstRequest(t, postRequest)
	require.NoError(t, r.job.Close())
	_, err := io.ReadAll(r.provider)
	require.NoError(t, err)
	write(t, r.provider, okResponse)
	require.NoError(t, r.provider.Close())
	require.False(t, r.isBlocking())
	r.cancelJob()
	require.True(t, r.isBlocking())
	unknown := r.journal.List(journal.Filter{State: effect.Unknown})
	require.Len(t, unknown, 1)
	require.Equal(t, effect.CauseConnectionWrite, unknown[0].UnknownCause)
}

func TestCancel_NamesAWriteWithoutAResponseAsTheCause(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]effect.UnknownCause{postRequest: effect.CauseConnectionWrite, "SET release v41\r\n": effect.CauseConnection} {
		r := sendFirstRequest(t, "")
		r.cancelJob()
		r.send(request)
		r.resetByProvider()
		require.Equal(t, effect.Unknown, r.only().State)
		require.Equal(t, want, r.only().UnknownCause)
	}
}

func TestVisibleRead_CountsAfterACrashUntilAWriteFollows(t *testing.T) {
	t.Parallel()
	r := sendFirstRequest(t, getRequest)
	listStatesAfterKill := func() []effect.State {
		require.NoError(t, r.journal.Flush(t.Context()))
		return egresstest.ListStatesAfterKill(t, filepath.Join(r.dir, "journal.db"))
	}
	require.Equal(t, []effect.State{effect.Succeeded}, listStatesAfterKill())
	write(t, r.provider, okResponse)
	read(t, r.job, len(okResponse))
	r.send(postRequest)
	require.Equal(t, []effect.State{effect.Unknown}, listStatesAfterKill())
}
