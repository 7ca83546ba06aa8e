package localapi

import (
	"context"
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

type ancestryKey struct{}

// withAncestry lets the requests of a connection find the ancestors of its peer. They are read once, and
// only if a request needs them.
func withAncestry(ctx context.Context) context.Context {
	peer, _ := peerFromContext(ctx) // without one, nothing is found
	return context.WithValue(ctx, ancestryKey{}, sync.OnceValue(peer.listAncestry))
}

// ancestryFromContext returns listAncestry of the caller.
func ancestryFromContext(ctx context.Context) []node.Binding {
	if list, ok := ctx.Value(ancestryKey{}).(func() []node.Binding); ok {
		return list()
	}
	return nil
}

// listAncestry returns the process of the peer, its parent, and so on, as far as this process sees them.
func (p Peer) listAncestry() []node.Binding {
	return toBindings(observe.Process{PID: p.PID, StartTime: p.StartTime}.Ancestry())
}

// formatAncestors returns node.Binding.Ancestors for the result of listAncestry.
func formatAncestors(ancestry []node.Binding) string {
	var ids []string
	for _, process := range ancestry[min(1, len(ancestry)):] {
		ids = append(ids, process.ProcessID())
	}
	return strings.Join(ids, " ")
}
