//go:build linux

package stepstop

import (
	"context"
	"os"
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file has the job's side of a helper, and the messages of both sides.

// The words of the upgrade on the local socket.
const (
	HelperPath     = "/step-helper"
	HelperProtocol = "forgeyard-step-helper"
)

// HelperRequest is the first message of a stream. The sidecar sends one HelperResponse.
type HelperRequest struct {
	HoldKey string `json:"hold_key"`
	Helper  string `json:"helper"` // an id that the caller has made
	// OfferedFor is the root that the caller has just given the hold, as its own pid. The request then only asks
	// whether a helper is needed, and the sidecar stores its id. Without it, the helper itself connects.
	OfferedFor int32 `json:"offered_for,omitempty"`
}

// HelperResponse says whether the hold needs this helper. Orders follow on the helper's own stream.
type HelperResponse struct {
	IsNeeded bool `json:"is_needed,omitempty"`
	HasEnded bool `json:"has_ended,omitempty"` // the hold
}

// order asks a helper for one search. It names no process to signal, because the helper may have more rights than
// the sidecar.
type order struct {
	Begins        bool       `json:"begins,omitempty"`
	MayKill       bool       `json:"may_kill,omitempty"`
	IsRootWatched bool       `json:"root_watched,omitempty"`
	Signalled     []Sighting `json:"signalled,omitempty"` // they have had their TERM
}

// report is the response to an order.
type report struct {
	HasBegun bool       `json:"has_begun,omitempty"` // the order had Begins
	Found    []Sighting `json:"found,omitempty"`
}

// AskSidecar sends a request. The caller must close the stream.
func AskSidecar(ctx context.Context, socket string, r HelperRequest) (*jobnet.Stream, HelperResponse, error) {
	var response HelperResponse
	stream, err := jobnet.OpenUpgraded(ctx, socket, HelperPath, HelperProtocol, r)
	if err != nil {
		return nil, response, err
	}
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	if err := stream.Receive(&response); err != nil {
		stream.Close()
		return nil, response, err
	}
	return stream, response, nil
}

// Helper stops the steps of its own job when the sidecar orders that. Its JSON is what a successor needs.
type Helper struct {
	Job   ownership.Job
	Steps node.JobSteps // in the pids of this process

	mu sync.Mutex
	// Stopping has the processes of the last search. All holds of the helper share them.
	Stopping []observe.Process
}

// Serve carries out the orders of one stream, until that ends.
func (h *Helper) Serve(stream *jobnet.Stream) {
	for {
		var o order
		if stream.Receive(&o) != nil || stream.Send(h.followOrder(o)) != nil {
			return
		}
	}
}

func (h *Helper) followOrder(o order) report {
	h.mu.Lock()
	defer h.mu.Unlock()
	search := node.StepSearch{
		Job:           h.Job,
		UID:           uint32(os.Geteuid()),
		Steps:         h.Steps,
		IsRootWatched: o.IsRootWatched,
		Begins:        o.Begins,
		MayKill:       o.MayKill,
	}
	h.Stopping = signalStep(search, h.Stopping, o.Signalled)
	return report{HasBegun: o.Begins, Found: toSightings(h.Stopping)}
}

// HasNothingToStop reports whether the root has ended, and no stop is under way.
func (h *Helper) HasNothingToStop() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	isAlive := func(p observe.Process) bool { return p.State() == observe.Alive }
	root := observe.Process(h.Steps.Root())
	return !isAlive(root) && !slices.ContainsFunc(h.Stopping, isAlive)
}

// Pause waits for the search that is under way, and delays further ones until resume is called.
func (h *Helper) Pause() (resume func()) {
	h.mu.Lock()
	return h.mu.Unlock
}
