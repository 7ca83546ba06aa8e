package authority

import (
	"context"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine"
)

// SkipStopDelay makes a stop of Run wait for no database. A failover in progress can then count as a data
// loss. It does not begin the stop, and is safe to call at any time.
func (a *Authority) SkipStopDelay() { a.skipStopDelay() }

// delayStop returns the context in which the replica serves. That ends after ctx, as soon as no recovery
// needs the replica. stopEngine completes the queued commands, and retires the replica.
func (a *Authority) delayStop(ctx context.Context, e *engine.Engine) (serving context.Context, stopEngine func()) {
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	waiting, stopWaiting := context.WithCancel(a.stopDelay)
	awaitRecovery := sync.OnceValue(func() *engine.Stop {
		defer stopServing()
		stop := e.BeginStop()
		stop.AwaitRecovery(waiting)
		return stop
	})
	stopWatching := context.AfterFunc(ctx, func() { awaitRecovery() })
	return serving, func() {
		stopWatching()
		stopWaiting() // a replica that has failed no longer sweeps
		stop := awaitRecovery()
		e.Close()
		if err := stop.Retire(a.stopDelay); err != nil {
			a.log.Warn("a failover counts as a data loss until another replica has retired this one", zap.Error(err))
		}
	}
}
