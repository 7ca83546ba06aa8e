package connections

import (
	"maps"
	"sync"

	"github.com/forgeyard/concurrency/shared/idempotency"
)

// maxRecentWatches is the size at which the recent watches become the old ones.
const maxRecentWatches = 16384

// keyWatcher is a session that waits for the end of an execution.
type keyWatcher struct{ node, session string }

// keyWatches records who waits for which idempotency key. A watch ends with its hint. Nobody reports a
// waiter that leaves, and a lost executor may never cause a hint. So the watches are kept in two
// sets, and the old set is dropped when the recent one is full. A waiter renews its watch every few seconds.
type keyWatches struct {
	mu          sync.Mutex
	recent      map[idempotency.ID]map[keyWatcher]bool
	recentCount int
	old         map[idempotency.ID]map[keyWatcher]bool
}

func (w *keyWatches) addWatch(id idempotency.ID, watcher keyWatcher) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.recent[id][watcher] {
		return
	}
	if w.recent == nil || w.recentCount == maxRecentWatches {
		w.old = w.recent
		w.recent = map[idempotency.ID]map[keyWatcher]bool{}
		w.recentCount = 0
	}
	if w.recent[id] == nil {
		w.recent[id] = map[keyWatcher]bool{}
	}
	w.recent[id][watcher] = true
	w.recentCount++
}

// takeWatchers ends the watches of a key, and returns their watchers.
func (w *keyWatches) takeWatchers(id idempotency.ID) map[keyWatcher]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	watchers := map[keyWatcher]bool{}
	maps.Copy(watchers, w.old[id])
	maps.Copy(watchers, w.recent[id])
	w.recentCount -= len(w.recent[id])
	delete(w.old, id)
	delete(w.recent, id)
	return watchers
}

// WatchKey records that a session wants one hint when the execution of a key ends.
func (r *Registry) WatchKey(id idempotency.ID, node, session string) {
	r.watches.addWatch(id, keyWatcher{node: node, session: session})
}

// WakeKeyWatchers sends the hint that the executions of these keys have ended. It never blocks.
func (r *Registry) WakeKeyWatchers(ended []idempotency.ID) {
	for _, id := range ended {
		for watcher := range r.watches.takeWatchers(id) {
			for _, l := range r.connectionsOf(Node{Name: watcher.node}) {
				if l.session == watcher.session {
					l.remote.PushEndedKey(id)
				}
			}
		}
	}
}
