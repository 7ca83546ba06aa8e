package forward_test

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// closeByJob returns when the provider has seen the end of the job's half.
func (r openRequest) closeByJob() {
	require.NoError(r.t, r.job.Close())
	_, err := io.Copy(io.Discard, r.provider)
	require.NoError(r.t, err)
}

func (r openRequest) stopSidecar() {
	go closeAtEOF(r.provider)
	r.stop()
}

func TestUnansweredWrite_IsCutOnlyIfNobodyHadGivenItUp(t *testing.T) {
	t.Parallel()
	const cut, givenUp = effect.CauseConnectionCut, effect.CauseConnectionWrite
	for name, c := range map[string]struct {
		want effect.UnknownCause
		end  func(openRequest)
	}{
		"a loss": {cut, openRequest.lose},
		"a stop": {cut, openRequest.stopSidecar},
		"the client dies just before its holder": {cut, func(r openRequest) {
			r.closeByJob()
			r.provider.Close()
			r.idle()
			r.skipped.Add(-int64(patience)) // no time has passed, even on a machine that freezes
			r.lose()
		}},
		"given up long before a loss": {givenUp, func(r openRequest) {
			r.closeByJob()
			r.skipped.Add(int64(time.Second))
			r.lose()
		}},
		"given up before a stop": {givenUp, func(r openRequest) {
			r.closeByJob()
			r.stopSidecar()
		}},
		"given up just before the release": {givenUp, func(r openRequest) {
			r.closeByJob()
			r.release()
			r.gate.Cut(r.hold.Term.Key)
		}},
		"dropped just before a loss": {givenUp, func(r openRequest) {
			r.provider.Close()
			isRecorded := func() bool { return r.journal.List(journal.Filter{})[0].UnknownCause == givenUp }
			require.Eventually(r.t, isRecorded, patience, time.Millisecond)
			r.lose()
		}},
	} {
		r := sendFirstRequest(t, postRequest)
		c.end(r)
		require.Equal(t, effect.Unknown, r.only().State, name)
		require.Equal(t, c.want, r.only().UnknownCause, name)
	}
}

func TestUnansweredWrite_StaysGivenUpForALeaseThatJoinsBeforeALateResponse(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	b := setupWithTimeouts(t, url)
	r := openRequest{bench: b, job: b.dial(), provider: <-accepted}
	r.send(postRequest)
	r.closeByJob()
	later := b.addLease("acme/environment:prod")
	b.release()
	b.idle()
	write(t, r.provider, okResponse)
	require.NoError(t, r.provider.Close())
	later.idle()
	effects := b.journal.List(journal.Filter{})
	require.Len(t, effects, 2)
	for _, e := range effects {
		require.Equal(t, effect.CauseConnectionWrite, e.UnknownCause, e.Lease)
	}
}
