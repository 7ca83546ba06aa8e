package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	maxBeats  = 1024 // the most heartbeats that one statement renews
	slowBeats = 32   // the most heartbeats that may wait for a locked row at the same time

	// A statement has a fixed cost as high as the cost of dozens of rows. So while heartbeats keep
	// arriving, the driver runs only one statement in each beatWindow.
	beatWindow = 10 * time.Millisecond

	// The driver does not wait for the end of the window if the last statement and the queue together
	// have at least enoughBeats heartbeats. Under such a load, waiting would only limit the rate.
	enoughBeats = 64
)

// goroutineDriver is the driver of a real authority: one goroutine for commands, and one for heartbeats.
type goroutineDriver struct {
	e       *Engine
	beats   chan *beatCall
	slow    chan struct{} // permits for heartbeats that wait for a locked row
	raising sync.Mutex
	closing sync.Once
	done    sync.WaitGroup
}

func (g *goroutineDriver) start() {
	g.done.Go(g.runCommandLoop)
	g.done.Go(g.runHeartbeatLoop)
}

func (g *goroutineDriver) stop() {
	g.closing.Do(func() { close(g.beats) })
	g.done.Wait()
}

func (g *goroutineDriver) runCommandLoop() {
	for g.e.writeNext() {
		// A caller that was just answered may have its next command ready. It joins
		// the next batch instead of waiting for a whole commit.
		runtime.Gosched()
	}
}

func (g *goroutineDriver) runHeartbeatLoop() {
	machine := clock.System() // heartbeats must not wait for a manual clock
	var batch, deferred []*beatCall
	for {
		batch, deferred = collectBatch(g.beats, deferred, maxBeats, func(c *beatCall) string { return c.beat.Session })
		if batch == nil {
			return
		}
		began := machine.Boot()
		g.e.renewSessions(batch, skipLockedRows)
		delay := computeBeatDelay(len(batch), len(g.beats), machine.Boot().Sub(began))
		if delay > 0 {
			<-machine.NewTimer(delay).C()
		}
	}
}

// computeBeatDelay returns how long to collect more heartbeats before the next statement. written and
// took are the size and the duration of the last statement. A heartbeat that finds the engine idle does not wait.
func computeBeatDelay(written, queued int, took time.Duration) time.Duration {
	if queued == 0 || written+queued >= enoughBeats {
		return 0
	}
	return max(beatWindow-took, 0)
}

func (g *goroutineDriver) awaitReply(c *call) Reply {
	select {
	case r := <-c.response:
		return r
	case <-c.ctx.Done():
		return Reply{Err: c.ctx.Err()}
	}
}

func (g *goroutineDriver) submitBeat(c *beatCall) error { return tryEnqueue(g.e, g.beats, c) }

// retryContendedBeat retries a heartbeat whose session row was locked. It waits for the row in a
// goroutine of its own, so that other heartbeats are not delayed.
func (g *goroutineDriver) retryContendedBeat(c *beatCall) {
	select {
	case g.slow <- struct{}{}:
	default:
		c.respond(lease.Answer{}, fmt.Errorf("%w: too many locked session rows", ErrOverloaded))
		return
	}
	g.done.Go(func() {
		defer func() { <-g.slow }()
		g.e.renewSessions([]*beatCall{c}, waitForLockedRow)
	})
}

// backOff waits between d/2 and d, for jitter.
func (g *goroutineDriver) backOff(d time.Duration) {
	timer := g.e.opts.Clock.NewTimer(d/2 + rand.N(d/2+1))
	defer timer.Stop()
	<-timer.C()
}

func (g *goroutineDriver) txContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), g.e.opts.Timeout)
}

func (g *goroutineDriver) withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

func (g *goroutineDriver) lockGenerationRaise() error {
	g.raising.Lock()
	return nil
}

func (g *goroutineDriver) unlockGenerationRaise() { g.raising.Unlock() }
