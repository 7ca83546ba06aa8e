package forward_test

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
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
