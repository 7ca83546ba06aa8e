package forward_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const sshGreeting = "SSH-2.0-client\r\n"

// greetSSH returns a connection on which the client has sent nothing but its greeting.
func greetSSH(t *testing.T, setup func(*testing.T, string) *bench) openRequest {
	url, accepted := device(t)
	b := setup(t, url)
	r := openRequest{bench: b, job: b.dial(), provider: <-accepted}
	r.send(sshGreeting)
	r.respond("SSH-2.0-server\r\n")
	return r
}

func (r openRequest) respond(text string) {
	write(r.t, r.provider, text)
	read(r.t, r.job, len(text))
}

// closeAtEOF does what sshd does when its client is gone, and what ssh does when its server is.
func closeAtEOF(c *net.TCPConn) {
	_, _ = io.Copy(io.Discard, c) // a reset ends it too
	c.Close()
}

func TestSSH_IsDoneOnlyIfItsClientEndsIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end    func(openRequest)
		isDone bool
	}{
		"the client disconnects": {isDone: true, end: func(r openRequest) {
			r.send("disconnect")
			r.provider.Close()
			r.job.Close()
		}},
		"the server rejects the login": {isDone: true, end: func(r openRequest) {
			write(r.t, r.provider, "too many failures")
			r.provider.Close()
			read(r.t, r.job, len("too many failures"))
			r.job.Close()
		}},
		"the client ends just after the release": {isDone: true, end: func(r openRequest) {
			r.release()
			r.send("disconnect")
			r.job.Close()
			closeAtEOF(r.provider)
		}},
		"the server closes": {end: func(r openRequest) {
			r.provider.Close()
			closeAtEOF(r.job)
		}},
		"the server resets": {end: openRequest.resetByProvider},
		"the job releases": {end: func(r openRequest) {
			r.release()
			closeAtEOF(r.provider)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			setup := setupWithTimeouts
			if c.isDone {
				setup = setupPatient
			}
			r := greetSSH(t, setup)
			r.send("deploy")
			r.respond("started")
			c.end(r)
			require.Equal(t, c.isDone, !r.isBlocking())
			require.Equal(t, effect.CauseConnection, r.only().UnknownCause)
			r.journal.SettleByJob(r.hold.Term.Lease, "")
			require.False(t, r.isBlocking(), "the job has succeeded")
		})
	}
}

func TestSSH_AServerThatTurnsAGreetingAwayBlocksNothing(t *testing.T) {
	t.Parallel()
	r := greetSSH(t, setupWithTimeouts)
	require.NoError(t, r.provider.Close())
	closeAtEOF(r.job)
	require.False(t, r.isBlocking())
}

func TestSSH_ThatTheServerHasEndedIsUnknownUnderAnInnerLease(t *testing.T) {
	t.Parallel()
	r := greetSSH(t, setupWithTimeouts)
	inner := r.addLease("acme/environment:prod")
	r.send("deploy")
	r.respond("started")
	require.NoError(t, r.provider.Close())
	_, err := io.ReadAll(r.job) // a paused client does not close
	require.NoError(t, err)
	inner.release()
	inner.idle()
	require.Equal(t, []effect.State{effect.Unknown}, inner.listStates())
	r.journal.SettleByJob(inner.hold.Term.Lease, "")
	require.Equal(t, []effect.State{effect.Reconciled}, inner.listStates())
}

func TestSSH_ThatItsClientHasGivenUpStaysUnknownWhenTheNetworkIsBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keepAlives int
		isLate     bool
		response   string
		blocks     bool
	}{
		"a late end":                     {keepAlives: 1, isLate: true, blocks: true},
		"a late response":                {keepAlives: 1, isLate: true, response: "alive", blocks: true},
		"responses just after the close": {keepAlives: 3, response: "alive", blocks: true},
		"the goodbye of a bastion":       {keepAlives: 1, response: "closed"},
	} {
		r := greetSSH(t, setupPatient)
		for range c.keepAlives {
			r.send("are you alive?")
			r.skipped.Add(int64(patience))
		}
		r.closeByJob()
		delay := -patience // no time passes, even on a machine that freezes
		if c.isLate {
			delay = time.Second
		}
		r.skipped.Add(int64(delay))
		write(t, r.provider, c.response)
		require.NoError(t, r.provider.Close())
		require.Equal(t, c.blocks, r.isBlocking(), name)
		r.journal.SettleByJob(r.hold.Term.Lease, "")
		require.False(t, r.isBlocking(), "the job has succeeded")
	}
}

func TestSSH_ThatAnOutageHasStalledIsUnknownIfItsJobFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		greeting string
		state    ownership.State
		blocks   bool
	}{
		"ssh in an outage": {sshGreeting, ownership.Uncertain, true},
		"ssh without one":  {sshGreeting, ownership.Owned, false},
		"another protocol": {"hello", ownership.Uncertain, false},
	} {
		r := sendFirstRequest(t, c.greeting)
		r.send("deploy")
		r.publish(func(term *ownership.Term) { term.State = c.state })
		r.respond("the channel is closed")
		r.publish(func(*ownership.Term) {})
		r.closeByJob()
		require.NoError(t, r.provider.Close())
		r.idle()
		r.journal.RetractStalled("another lease")
		require.False(t, r.isBlocking(), name)
		r.journal.RetractStalled(r.hold.Term.Lease)
		require.Equal(t, c.blocks, r.isBlocking(), name)
	}
}

func TestSSH_ThatIsOpenAtAnInnerReleaseIsUnknownIfItBeganUnderThatLease(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	b := setupWithTimeouts(t, url)
	connect := func() openRequest {
		r := openRequest{bench: b, job: b.dial(), provider: <-accepted}
		r.send(sshGreeting + "login")
		r.respond("welcome")
		return r
	}
	tunnel := connect()
	inner := b.addLease("acme/environment:prod")
	exchange(t, tunnel.job, tunnel.provider)
	deployment := connect()
	inner.release()
	inner.idle()
	require.ElementsMatch(t, []effect.State{effect.Succeeded, effect.Unknown}, inner.listStates())
	exchange(t, deployment.job, deployment.provider)
	b.journal.SettleByJob(inner.hold.Term.Lease, "")
	require.NotContains(t, inner.listStates(), effect.Unknown, "its job has succeeded")
}
