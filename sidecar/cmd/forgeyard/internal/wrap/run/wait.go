//go:build linux

package run

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// errInterrupted says that a signal came while the scope was waited for.
var errInterrupted = errors.New("interrupted while waiting for the scope; the command was not started")

// giveBackTime limits how long an interrupted run tries to release a scope that was granted at
// the same moment.
const giveBackTime = 500 * time.Millisecond

// acquire waits for the scope. A signal ends the wait, also one that comes with
// the grant: nothing is started then.
func (r *scopeRun) acquire(ctx context.Context, c *client.Client, signals <-chan os.Signal, events chan client.Event) (_ *client.Hold, err error) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	type answer struct {
		hold *client.Hold
		err  error
	}
	answers := make(chan answer, 1)
	go func() {
		h, err := c.Acquire(ctx, r.ask.scopes[0], append(r.ask.options, client.OnEvent(wrap.Latest(events)))...)
		answers <- answer{h, err}
	}()
	p := r.newProgress()
	defer func() { p.end(err == nil) }()
	interrupted := false
	for {
		select {
		case <-signals:
			interrupted = true
			giveUp()
		case e := <-events:
			if id := e.Place.Request; id != "" && id != r.status.Request {
				r.status.Request = id
				r.tellStatus()
			}
			p.see(e)
		case <-p.timer.C():
			p.tick()
		case a := <-answers:
			if !interrupted && !pending(signals) {
				return a.hold, a.err
			}
			if a.err == nil {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), giveBackTime)
				defer cancel()
				_, _ = a.hold.Release(ctx) // it ends with this process at the latest
			}
			return nil, errInterrupted
		}
	}
}

func pending(signals <-chan os.Signal) bool {
	select {
	case <-signals:
		return true
	default:
		return false
	}
}
