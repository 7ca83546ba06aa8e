package egresstest

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Witness raises alarms when a test says so. No keeper learns of them.
type Witness struct {
	gate       *gate.Gate
	trust      node.Trust
	checksLeft atomic.Int64
	missed     atomic.Int64
}

// AttachWitness lets the session renew a hold, with the deadlines that it has, and publishes it.
func AttachWitness(g *gate.Gate, hold *node.Entry) *Witness {
	w := &Witness{gate: g, trust: node.Trust{UncertainAt: hold.Term.UncertainAt, Deadline: hold.Term.Deadline}}
	g.SetWitness(w)
	w.Confirm()
	hold.Renewed = true
	g.Publish(*hold)
	return w
}

// RaiseAlarmAt makes a check find a pause. The next check has the number 1.
func (w *Witness) RaiseAlarmAt(check int) { w.checksLeft.Store(int64(check)) }

// Confirm is what the keeper does after the next heartbeat.
func (w *Witness) Confirm() {
	trust := w.trust
	trust.Missed = w.Missed()
	w.gate.Trust(trust)
}

// ConfirmEachWait confirms the hold whenever a call begins to wait for it, until the test ends.
func (w *Witness) ConfirmEachWait(t testing.TB, waits <-chan struct{}) {
	go func() {
		for {
			select {
			case <-waits:
				w.Confirm()
			case <-t.Context().Done():
				return
			}
		}
	}()
}

// Compare implements gate.Witness.
func (w *Witness) Compare() (hasStalled bool) {
	if w.checksLeft.Add(-1) == 0 {
		w.missed.Add(int64(3 * time.Second))
	}
	return false
}

// AwaitReading implements gate.Witness.
func (w *Witness) AwaitReading(boottime.Instant) (isOver bool) { return true }

// Missed implements gate.Witness.
func (w *Witness) Missed() time.Duration { return time.Duration(w.missed.Load()) }

// AtEachCheck runs a call once for each of its checks, with an alarm at that one. call returns its witness.
func AtEachCheck(t *testing.T, call func(t *testing.T, check int) *Witness) {
	const mostChecks = 40 // a long body has many more of the same kind
	hadAlarm := true
	for check := 1; hadAlarm && check <= mostChecks; check++ {
		hadAlarm = false
		t.Run(fmt.Sprint("check ", check), func(t *testing.T) {
			w := call(t, check)
			w.RaiseAlarmAt(0) // none holds up the end of the test
			w.Confirm()
			hadAlarm = w.Missed() > 0
			require.True(t, hadAlarm || check > 1, "the call does not ask the witness")
		})
	}
}
