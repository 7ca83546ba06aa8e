package clienttest_test

import (
	"bytes"
	"context"
	"errors"
	"log"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
)

// term is one call of the function of Lead. That call returns what it gets from result, and ignores its context.
type term struct {
	ctx    context.Context
	result chan error
}

// replica runs Lead for the scope lock, on the node build-1.
type replica struct {
	client   *client.Client
	terms    chan term
	stop     context.CancelFunc
	returned chan struct{}
}

func startReplica(t *testing.T, c *clienttest.Cluster, opts ...client.Option) *replica {
	r := &replica{terms: make(chan term, 100)}
	r.start(t, c, func(ctx context.Context, _ *client.Hold) error {
		result := make(chan error)
		r.terms <- term{ctx, result}
		select {
		case err := <-result:
			return err
		case <-t.Context().Done():
			return nil
		}
	}, opts...)
	return r
}

func (r *replica) start(t *testing.T, c *clienttest.Cluster, work client.LeadFunc, opts ...client.Option) {
	ctx, stop := context.WithCancel(t.Context())
	r.client = c.Node("build-1").Client()
	r.stop = stop
	r.returned = make(chan struct{})
	s := c.Scope(lock)
	go func() {
		defer close(r.returned)
		r.client.Lead(ctx, s, work, opts...)
	}()
	t.Cleanup(func() { <-r.returned })
	c.Advance(time.Second)
}

func (r *replica) takeTerm(t *testing.T) term {
	t.Helper()
	require.Len(t, r.terms, 1)
	return <-r.terms
}

func (r *replica) hasReturned() bool {
	select {
	case <-r.returned:
		return true
	default:
		return false
	}
}

// logBuffer has the output of the default logger.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func captureLog(t *testing.T) *logBuffer {
	b := &logBuffer{}
	log.SetOutput(b)
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	return b
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func TestLead_StandbyOutlastsItsWaitInSilence(t *testing.T) {
	logged := captureLog(t)
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		other := c.Occupy(c.Scope(lock))
		r := startReplica(t, c, client.Wait(10*time.Second))
		c.Advance(25 * time.Second)
		require.Empty(t, r.terms)
		require.Empty(t, logged.String())

		require.NoError(t, release(t, other)())
		c.Advance(time.Second)
		require.NoError(t, r.takeTerm(t).ctx.Err())
		require.Equal(t, lease.HolderController, c.Leases(c.Scope(lock))[0].Holder.Kind)
	})
}

func TestLead_BeginsAgainOnlyAfterTheLostWorkHasReturned(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		r := startReplica(t, c)
		first := r.takeTerm(t)
		c.ForceRelease(c.Scope(lock), "test")
		requireLost(t, context.Cause(first.ctx))
		c.Advance(time.Minute)
		require.Empty(t, r.terms)

		first.result <- first.ctx.Err()
		c.Advance(time.Second)
		require.NoError(t, r.takeTerm(t).ctx.Err())
	})
}

func TestLead_ReleasesOnlyAfterTheSupersededWorkHasReturned(t *testing.T) {
	rule := policy.Rule{Match: lock, Why: "test", Supersedable: new(true)}
	config := clienttest.Config{Policy: policy.Config{Version: 2, Rules: []policy.Rule{rule}}}
	clienttest.Run(t, config, func(t *testing.T, c *clienttest.Cluster) {
		r := startReplica(t, c)
		first := r.takeTerm(t)
		other := c.Node("other").Client()
		s := c.Scope(lock)
		granted := make(chan *client.Hold, 1)
		go func() {
			hold, _ := other.Acquire(t.Context(), s, client.Mode(lease.ModeCancelPrevious), client.Wait(time.Hour))
			granted <- hold
		}()
		c.Advance(5 * time.Second)
		require.ErrorAs(t, context.Cause(first.ctx), new(*client.SupersededError))
		require.Empty(t, granted)

		first.result <- nil
		c.Advance(time.Second)
		require.Len(t, granted, 1)
		require.NoError(t, release(t, <-granted)())
		c.Advance(time.Second)
		require.NoError(t, r.takeTerm(t).ctx.Err())
	})
}

func TestLead_ReleasesCleanlyWhenItsContextEnds(t *testing.T) {
	logged := captureLog(t)
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		r := startReplica(t, c)
		first := r.takeTerm(t)
		r.stop()
		c.Advance(time.Second)
		require.Error(t, first.ctx.Err())
		require.Len(t, c.Leases(c.Scope(lock)), 1)
		require.False(t, r.hasReturned())

		first.result <- first.ctx.Err()
		c.Advance(time.Millisecond)
		require.True(t, r.hasReturned())
		require.Empty(t, c.Leases(c.Scope(lock)))
		require.NotContains(t, logged.String(), "WARN")
	})
}

func TestLead_ReturnsWhenTheClientIsClosed(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		c.Occupy(c.Scope(lock))
		r := startReplica(t, c)
		require.NoError(t, r.client.Close())
		c.Advance(5 * time.Second)
		require.True(t, r.hasReturned())
	})
}

func TestLead_BacksOffWhileTheWorkFails(t *testing.T) {
	logged := captureLog(t)
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		calls := make(chan struct{}, 1000)
		new(replica).start(t, c, func(context.Context, *client.Hold) error {
			calls <- struct{}{}
			return errors.New("no database")
		})
		c.Advance(time.Minute)
		require.InDelta(t, 20, len(calls), 5)
		require.Contains(t, logged.String(), "no database")
	})
}

func TestLead_LogsARefusalAndAsksAgain(t *testing.T) {
	logged := captureLog(t)
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		r := startReplica(t, c, client.Wait(2*time.Hour))
		require.Regexp(t, `(?s)wait_timeout.*\n.*wait_timeout`, logged.String())
		require.False(t, r.hasReturned())
	})
}

func TestLead_EndsTheHoldIfTheWorkNeverReturns(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		new(replica).start(t, c, func(context.Context, *client.Hold) error {
			runtime.Goexit() // unwinds as a panic does that the caller recovers from
			return nil
		})
		c.Advance(time.Minute)
		require.Empty(t, c.Leases(c.Scope(lock)))
	})
}

func TestRepeatEvery_KeepsTheLeaseAfterAFailedPass(t *testing.T) {
	logged := captureLog(t)
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		leases := make(chan string, 100)
		new(replica).start(t, c, client.RepeatEvery(2*time.Second, func(_ context.Context, hold *client.Hold) error {
			leases <- hold.Lease()
			return errors.New("no database")
		}))
		c.Advance(2 * time.Second)
		require.Len(t, leases, 2)
		first := <-leases
		require.Equal(t, first, <-leases)
		require.Contains(t, logged.String(), "no database")
	})
}
