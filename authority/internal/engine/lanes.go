package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"
)

const (
	maxBeats  = 1024 // of one statement
	slowBeats = 32   // heartbeats at once that wait for a locked row
)

// lanes is the driver of a real authority: one goroutine for commands, and one for heartbeats.
type lanes struct {
	e       *Engine
	beats   chan *beatCall
	slow    chan struct{} // permits for heartbeats that wait for a locked row
	raising sync.Mutex
	closing sync.Once
	done    sync.WaitGroup
}

func (l *lanes) start() {
	l.done.Go(l.runCommands)
	l.done.Go(l.runBeats)
}

func (l *lanes) stop() {
	l.closing.Do(func() { close(l.beats) })
	l.done.Wait()
}

func (l *lanes) runCommands() {
	for l.e.writeNext() {
		// A caller that was just answered may have its next command ready. It joins
		// the next batch instead of waiting for a whole commit.
		runtime.Gosched()
	}
}

func (l *lanes) runBeats() {
	var batch, behind []*beatCall
	for {
		batch, behind = gather(l.beats, behind, maxBeats, func(c *beatCall) string { return c.beat.Session })
		if batch == nil {
			return
		}
		l.e.renew(batch, false)
	}
}

func (l *lanes) await(c *call) Reply {
	select {
	case r := <-c.answer:
		return r
	case <-c.ctx.Done():
		return Reply{Err: c.ctx.Err()}
	}
}

func (l *lanes) beat(c *beatCall) error { return enqueue(l.e, l.beats, c) }

// beatLocked does not stall the lane.
func (l *lanes) beatLocked(c *beatCall) {
	select {
	case l.slow <- struct{}{}:
	default:
		c.answer <- beatAnswer{err: fmt.Errorf("%w: too many locked session rows", ErrOverloaded)}
		return
	}
	l.done.Go(func() {
		defer func() { <-l.slow }()
		l.e.renew([]*beatCall{c}, true)
	})
}

// backOff leaves half of d to chance.
func (l *lanes) backOff(d time.Duration) {
	timer := l.e.opts.Clock.NewTimer(d/2 + rand.N(d/2+1))
	defer timer.Stop()
	<-timer.C()
}

func (l *lanes) timeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), l.e.opts.Timeout)
}

func (l *lanes) lockRaise() error {
	l.raising.Lock()
	return nil
}

func (l *lanes) unlockRaise() { l.raising.Unlock() }
