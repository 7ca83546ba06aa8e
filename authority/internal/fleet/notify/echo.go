package notify

import (
	"context"
	"errors"
	"time"
)

// echoText names no session, so a replica of any version does nothing when it hears it.
const echoText = "[]"

// echoEvery is how often Echo sends again: the listening connection may be just starting.
const echoEvery = 250 * time.Millisecond

// ErrNoEcho says that notices were sent and none was heard.
var ErrNoEcho = errors.New("notices are sent and none arrives")

// Echo sends empty notices until this replica hears one. When ctx ends first, it returns ErrNoEcho,
// or the error of a notice that was not sent. It returns nil where there are no notices.
// Calls must not overlap.
func (f *Notifier) Echo(ctx context.Context) error {
	if f.cfg.Notices == nil {
		return nil
	}
	select {
	case <-f.echoes: // of an earlier call, or of another replica
	default:
	}
	timer := f.cfg.Clock.NewTimer(echoEvery)
	defer timer.Stop()
	var failure error
	for {
		err := f.cfg.Notices.Notify(ctx, []string{echoText})
		switch {
		case failure == nil && err == nil:
			failure = ErrNoEcho
			signalOnce(f.storeResponds) // After an outage, the listener may still wait for its next attempt.
		case failure == nil, err != nil && ctx.Err() == nil:
			failure = err
		}
		select {
		case <-f.echoes:
			return nil
		case <-ctx.Done():
			return failure
		case <-timer.C():
			timer.Reset(echoEvery)
		}
	}
}

// signalOnce never blocks.
func signalOnce(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}
