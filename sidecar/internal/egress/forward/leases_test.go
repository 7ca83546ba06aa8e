package forward_test

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// addLease gives the job of b a second hold, and returns the bench for that.
func (b *bench) addLease(name string) *bench {
	other := *b
	sc, err := scope.Parse(name)
	require.NoError(b.t, err)
	other.hold.Term.Key = ownership.NewKey()
	other.hold.Term.Scope = sc
	other.hold.Term.Lease = "L2"
	b.hold.Job = &node.JobLeases{Held: []ownership.Key{b.hold.Term.Key, other.hold.Term.Key}}
	other.hold.Job = b.hold.Job
	b.gate.Publish(b.hold, other.hold)
	return &other
}

// listStates returns the state of each effect under the lease of b.
func (b *bench) listStates() (states []effect.State) {
	for _, e := range b.journal.List(journal.Filter{}) {
		if e.Lease == b.hold.Term.Lease {
			states = append(states, e.State)
		}
	}
	return states
}

// setupConsole returns a bench whose clock runs, and a function that opens a connection.
func setupConsole(t *testing.T, scopes ...string) (_ *bench, connect func() (job, provider *net.TCPConn)) {
	url, accepted := device(t)
	p := forward.Provider{Name: "console", URL: url, Scopes: parsePatterns(t, scopes...)}
	b := setupWith(t, p, nil)
	b.restartWithTimeouts(p)
	return b, func() (job, provider *net.TCPConn) {
		job = b.dial()
		provider = <-accepted
		exchange(t, job, provider)
		return job, provider
	}
}

func parsePatterns(t *testing.T, texts ...string) (patterns scope.Patterns) {
	for _, text := range texts {
		pattern, err := scope.ParsePattern(text)
		require.NoError(t, err)
		patterns = append(patterns, pattern)
	}
	return patterns
}

func exchange(t *testing.T, job, provider net.Conn) {
	t.Helper()
	write(t, job, "ping")
	require.Equal(t, "ping", read(t, provider, 4))
	write(t, provider, "pong")
	require.Equal(t, "pong", read(t, job, 4))
}

func requireNothingMore(t *testing.T, provider net.Conn) {
	t.Helper()
	n, err := provider.Read(make([]byte, 1))
	require.Zero(t, n)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestLeases_TheLossOfAnyCutsTheConnectionForAll(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t)
	other := b.addLease("acme/environment:prod")
	_, provider := connect()
	other.lose()
	requireNothingMore(t, provider)
	b.idle()
	require.Equal(t, []effect.State{effect.Unknown}, b.listStates())
	require.Equal(t, []effect.State{effect.Unknown}, other.listStates())
	b.turnedAway(b.address())
}

func TestLeases_OneThatMayNotUseTheProviderHasNoPart(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t, "acme/device:*")
	other := b.addLease("acme/environment:prod")
	job, provider := connect()
	other.lose()
	exchange(t, job, provider)
	require.Empty(t, other.listStates())
}

func TestLeases_ALaterOneHasTheConnectionFromItsNextWrite(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t)
	job, provider := connect()
	other := b.addLease("acme/environment:prod")
	exchange(t, job, provider)
	require.Equal(t, []effect.State{effect.Started}, other.listStates())
	other.lose()
	requireNothingMore(t, provider)
}

func TestLeases_OneThatWasLostMeanwhileStopsTheNextWrite(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t)
	job, provider := connect()
	lost := b.hold.Term
	lost.Key, lost.Lease = ownership.NewKey(), "L2"
	b.hold.Job = &node.JobLeases{Held: []ownership.Key{b.hold.Term.Key}, Lost: []ownership.Term{lost}}
	b.gate.Publish(b.hold)
	write(t, job, "stale")
	requireNothingMore(t, provider)
}

func TestLeases_AConnectionOutlastsEachReleaseButTheLast(t *testing.T) {
	t.Parallel()
	for _, isAcquiredLater := range []bool{false, true} {
		b, connect := setupConsole(t)
		var other *bench
		if !isAcquiredLater {
			other = b.addLease("acme/environment:prod")
		}
		job, provider := connect()
		if isAcquiredLater {
			other = b.addLease("acme/environment:prod")
		}
		b.release()
		b.idle()
		b.gate.Cut(b.hold.Term.Key)
		require.Equal(t, []effect.State{effect.Succeeded}, b.listStates())
		require.Equal(t, []effect.State{effect.Started}, other.listStates())
		exchange(t, job, provider)
		other.release()
		requireNothingMore(t, provider)
		other.idle()
	}
}

func TestLeases_AConnectionEndsWithTheOnlyOneThatMayUseItsProvider(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t, "acme/device:*")
	b.addLease("acme/environment:prod")
	_, provider := connect()
	b.release()
	requireNothingMore(t, provider)
	require.Equal(t, effect.Unknown, b.only().State)
}

func TestLeases_ARequestThatTheJobHasGivenUpIsUnknownForTheReleasedOne(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t)
	other := b.addLease("acme/environment:prod")
	job, provider := connect()
	write(t, job, "ALTER TABLE orders ADD COLUMN placed_at timestamptz NOT NULL DEFAULT now();")
	read(t, provider, 10)
	b.skipped.Add(int64(2 * time.Second)) // a job that closes at once has only said goodbye
	require.NoError(t, job.Close())
	_, err := io.Copy(io.Discard, provider)
	require.NoError(t, err)
	other.release()
	other.idle()
	require.Equal(t, []effect.State{effect.Unknown}, other.listStates())
	b.journal.SettleByJob(other.hold.Term.Lease, "")
	require.NotContains(t, other.listStates(), effect.Unknown, "its job has succeeded")
}

func TestLeases_AWriteWithoutAResponseStaysUnknownForTheReleasedOne(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	b := setup(t, url, nil)
	other := b.addLease("acme/environment:prod")
	job := b.dial()
	provider := <-accepted
	write(t, job, postRequest)
	read(t, provider, len(postRequest))
	const interim = "HTTP/1.1 100 Continue\r\n\r\n"
	write(t, provider, interim)
	read(t, job, len(interim))
	require.NoError(t, job.Close())
	other.release()
	other.idle()
	b.journal.SettleByJob(other.hold.Term.Lease, "")
	require.Equal(t, []effect.State{effect.Unknown}, other.listStates())
}

func TestLeases_ALaterOneCountsTheConnectionAsAnUnreadWrite(t *testing.T) {
	t.Parallel()
	b, connect := setupConsole(t)
	job, provider := connect()
	later := b.addLease("acme/environment:prod").hold.Term.Lease
	require.True(t, b.gate.HasReadAllWrites(later))
	exchange(t, job, provider)
	require.False(t, b.gate.HasReadAllWrites(later), "a crash must block the later scope")
	sent, _ := b.gate.CountSentWrites(later)
	require.EqualValues(t, 1, sent)
}
