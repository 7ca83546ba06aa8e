package portguard

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// refreshInterval is how soon a confined job that is running learns of a changed inventory.
	refreshInterval = 5 * time.Second
	// responseTimeout bounds the wait for the authority, and for a run that may be paused.
	responseTimeout   = 10 * time.Second
	coverPollInterval = 50 * time.Millisecond
)

// confinedRun is the stream to a run that covers ports for its job.
type confinedRun struct {
	stream *jobnet.Stream
	keys   []ownership.Key

	sending      sync.Mutex    // held from a list until its acknowledgement
	acknowledged chan struct{} // gets one value for each list
	ended        context.Context
}

// ServeRun sends the ports to the run of a confined job, until that closes the stream or stops responding. uid is
// its user, and holdKeys are its holds.
func (g *Guard) ServeRun(stream *jobnet.Stream, uid uint32, holdKeys []string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	run := &confinedRun{stream: stream, acknowledged: make(chan struct{}, 1), ended: ctx}
	for _, text := range holdKeys {
		if key, err := ownership.ParseKey(text); err == nil && g.cfg.Holds.Term(key).UID == uid {
			run.keys = append(run.keys, key)
		}
	}
	go func() {
		defer cancel()
		run.receiveAcknowledgements()
	}()
	g.refreshForNewRun(ctx)
	g.runs.Store(run, nil)
	defer g.runs.Delete(run)
	timer := g.cfg.Clock.NewTimer(refreshInterval)
	defer timer.Stop()
	for {
		g.sendPorts(run)
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		g.refreshInventory(ctx, refreshInterval/2)
		timer.Reset(refreshInterval)
	}
}

// receiveAcknowledgements returns when the stream has ended.
func (r *confinedRun) receiveAcknowledgements() {
	for r.stream.Receive(&jobnet.PortsAcknowledgement{}) == nil {
		select {
		case r.acknowledged <- struct{}{}:
		default:
		}
	}
}

// updateRuns blocks until the covers of each confined job match the present holds.
func (g *Guard) updateRuns() {
	var sent sync.WaitGroup
	for run := range g.runs.Range {
		sent.Go(func() { g.sendPorts(run.(*confinedRun)) })
	}
	sent.Wait()
}

// sendPorts waits for the acknowledgement. It closes the stream of a run that sends none, so a paused run delays
// only one grant. That run opens a new stream when it continues.
func (g *Guard) sendPorts(run *confinedRun) {
	run.sending.Lock()
	defer run.sending.Unlock()
	late, cancel := context.WithTimeout(context.Background(), responseTimeout)
	defer cancel()
	stop := context.AfterFunc(late, func() {
		g.cfg.Log.Warn("a confined run does not respond, so its job may still reach the port of a device that it does not hold")
		run.stream.Close()
	})
	defer stop()
	list := jobnet.PortList{Devices: g.listDevices(), Own: g.listOwnPaths(run.keys)}
	if run.stream.Send(jobnet.PortsResponse{Ports: &list}) != nil {
		return
	}
	select {
	case <-run.acknowledged:
	case <-run.ended.Done():
	}
}

// listOwnPaths returns the paths of the devices that the job of some holds has now (DESIGN 4.10).
func (g *Guard) listOwnPaths(keys []ownership.Key) (paths []string) {
	for _, key := range keys {
		holds, _ := g.cfg.Holds.ListJobHolds(key, func(t ownership.Term) bool { return t.State.IsHeld() }) // only a lost one is refused
		for _, t := range holds {
			paths = append(paths, t.Grant.Labels.Paths()...)
		}
	}
	return paths
}

// awaitUncovered waits for a run around the caller that has no stream, as just after a restart of the sidecar. It
// returns a path that stays covered, or "".
func (g *Guard) awaitUncovered(ctx context.Context, paths []string, callerPID int) string {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	for _, path := range paths {
		for ports.IsCoveredFor(callerPID, path) {
			if clock.Wait(ctx, g.cfg.Clock, coverPollInterval) != nil {
				return path
			}
		}
	}
	return ""
}
