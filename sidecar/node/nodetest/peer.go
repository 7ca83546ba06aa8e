package nodetest

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Peer is a node as the replica sees it. The replica calls its functions from within its own
// calls, so they must not call the replica. Each may be nil.
type Peer struct {
	Node    string
	Tenants []string
	// ResetHooks are declared with the registration.
	ResetHooks []inmemory.ResetHook

	Nudged  func(lease.SetVersion) // the set of the session has reached that version
	News    func(node.News)        // the same with grants; nil: Nudged is called
	Woken   func()                 // scopes wait for a reconciler or a reset hook
	Dropped func()                 // the replica has ended the connection
	// KeyEnded takes the hint that the execution of a watched key has ended.
	KeyEnded func(idempotency.ID)
	// Inspect reports holds and effects. After a restore, blocked scopes wait for that report.
	Inspect func(inmemory.Question) (inmemory.Report, error)
}

// remote implements inmemory.Remote.
type remote struct{ *Conn }

func (r remote) Nudge(_ context.Context, _ string, v lease.SetVersion) error {
	if r.peer.Nudged != nil {
		r.peer.Nudged(v)
	}
	return nil
}

func (r remote) Push(m inmemory.Moved) bool {
	if r.peer.News != nil {
		r.peer.News(node.News{Session: m.Session, Version: m.Version, Grants: m.Grants})
	}
	return r.peer.News != nil
}

func (r remote) PushEndedKey(id idempotency.ID) {
	if r.peer.KeyEnded != nil {
		r.peer.KeyEnded(id)
	}
}

func (r remote) Wake(context.Context, []string) error {
	if r.peer.Woken != nil {
		r.peer.Woken()
	}
	return nil
}

func (r remote) Inspect(_ context.Context, q inmemory.Question) (inmemory.Report, error) {
	if r.peer.Inspect == nil {
		return inmemory.Report{}, errors.ErrUnsupported
	}
	return r.peer.Inspect(q)
}

func (r remote) Disconnect() error {
	r.disconnect()
	return nil
}

// disconnect ends the connection from the side of the replica.
func (c *Conn) disconnect() {
	if c.closed {
		return
	}
	c.Close()
	if c.peer.Dropped != nil {
		c.peer.Dropped()
	}
}
