package localapi

import (
	"context"
	"sync"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkCommandID accepts an empty one.
func checkCommandID(id string) error {
	if _, err := ulid.ParseStrict(id); err != nil && id != "" {
		return &inputError{"command_id", id, "must be a ULID"}
	}
	return nil
}

// acquireCalls counts the calls that run for each command id. A call that breaks off must not end
// the request that its retry waits for.
type acquireCalls struct {
	mu      sync.Mutex
	running map[node.CommandKey]int
}

// join counts a call until leave, which calls last if no other call has its command id.
func (c *acquireCalls) join(uid uint32, id string) (leave func(last func())) {
	if id == "" {
		return func(last func()) { last() }
	}
	name := node.CommandKey{UID: uid, ID: id}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running == nil {
		c.running = map[node.CommandKey]int{}
	}
	c.running[name]++
	return func(last func()) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.running[name]--
		if c.running[name] == 0 {
			delete(c.running, name)
			last() // before the next retry can attach
		}
	}
}

// keepForRetry reports whether a request outlives its failed call. With a command id, a grant stays: another call may
// have delivered it, or a retry will. At a stop, its queue position stays too.
func (s *Server) keepForRetry(commandID string, key ownership.Key) bool {
	return commandID != "" && (s.root.Err() != nil || s.watchIfGranted(key))
}

// watchIfGranted reports whether a request has been granted, and then ends its hold with the process
// that the first call has named.
func (s *Server) watchIfGranted(key ownership.Key) bool {
	held, err := s.cfg.Keeper.Held(s.root, key)
	if err != nil || held.Term.State == ownership.Acquiring || held.Term.State == ownership.Waiting {
		return false
	}
	if b := held.Binding; b.PID != 0 && !b.Stream {
		s.watchProcess(key, b)
	}
	return true
}

// findEndedHold finds a hold of the caller's user that has ended.
func (v *service) findEndedHold(ctx context.Context, key ownership.Key) (*node.EndedHold, error) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return nil, err
	}
	return v.s.cfg.Keeper.FindEnded(ctx, key, peer.UID)
}

// replayRelease responds to the release of a hold that has ended.
func (v *service) replayRelease(ctx context.Context, key ownership.Key, e node.Ending) (node.Notice, error) {
	ended, err := v.findEndedHold(ctx, key)
	if err != nil {
		return node.Notice{}, err
	}
	return v.s.cfg.Keeper.ReplayRelease(ctx, ended, e)
}
