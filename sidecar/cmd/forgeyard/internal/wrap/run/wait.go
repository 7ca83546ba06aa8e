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

// interruptReleaseTimeout limits how long an interrupted run tries to release a scope that was granted at
// the same moment.
const interruptReleaseTimeout = 500 * time.Millisecond

// acquireOrInterrupt waits for the scope. A signal ends the wait, also one that comes with
// the grant: nothing is started then.
func (r *scopeRun) acquireOrInterrupt(ctx context.Context, c *client.Client, signals <-chan os.Signal, events chan client.Event) (_ *client.Hold, err error) {
	ctx, cancelWait := context.WithCancel(ctx)
	defer cancelWait()
	type answer struct {
		hold *client.Hold
		err  error
	}
	answers := make(chan answer, 1)
	go func() {
		h, err := r.acquireInsideParent(ctx, c, client.OnEvent(wrap.KeepLatestEvent(events)))
		answers <- answer{h, err}
	}()
	p := r.newProgress()
	defer func() { p.finishOutput(err == nil) }()
	defer r.checker.cancelRequest(ctx)
	interrupted := false
	for {
		select {
		case <-signals:
			interrupted = true
			cancelWait()
		case e := <-events:
			if id := e.Place.Request; id != "" && id != r.status.Request {
				r.status.Request = id
				r.writeStatusOrWarn()
			}
			r.checker.handleJobEvent(ctx, e)
			p.handleEvent(e)
		case e := <-r.checker.events:
			p.clearStatusLines()
			r.checker.printObstacle(e)
		case g := <-r.checker.result:
			p.finishOutput(false)
			checkErr := r.checker.handleResult(ctx, g, signals)
			if errors.Is(checkErr, errInterrupted) {
				interrupted = true
				cancelWait()
			}
			p.resumeOutput()
		case <-p.timer.C():
			p.handleTick()
		case a := <-answers:
			if !interrupted && !takePendingSignal(signals) {
				return a.hold, a.err
			}
			if a.err == nil {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), interruptReleaseTimeout)
				defer cancel()
				_, _ = a.hold.Release(ctx) // it ends with this process at the latest
			}
			return nil, errInterrupted
		}
	}
}

func takePendingSignal(signals <-chan os.Signal) bool {
	select {
	case <-signals:
		return true
	default:
		return false
	}
}
