package keeper

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// watchers are the channels on which callers follow their holds. A slow one finds only the latest notice.
type watchers map[ownership.Key][]chan node.Notice

func (ws watchers) add(key ownership.Key) chan node.Notice {
	ch := make(chan node.Notice, 1)
	ws[key] = append(ws[key], ch)
	return ch
}

// remove closes a channel, unless the final notice has done so.
func (ws watchers) remove(key ownership.Key, ch chan node.Notice) {
	at := slices.Index(ws[key], ch)
	if at < 0 {
		return
	}
	close(ch)
	if ws[key] = slices.Delete(ws[key], at, at+1); len(ws[key]) == 0 {
		delete(ws, key)
	}
}

// watchHold returns a channel that begins with the present notice of a hold.
func (ws watchers) watchHold(core *node.Node, key ownership.Key) (chan node.Notice, error) {
	n, ok := core.Notice(key)
	if !ok {
		return nil, node.ErrNoHold
	}
	ch := ws.add(key)
	if ch <- n; n.Final {
		ws.remove(key, ch)
	}
	return ch, nil
}

// notifyAll sends the notices of a step. Callers keep deadlines by their own clock, so they are
// notified of each renewal.
func (ws watchers) notifyAll(core *node.Node, w *node.Work) {
	for _, n := range w.Tell {
		ws.notify(n)
	}
	if w.Trust == nil {
		return
	}
	for key := range ws {
		if n, ok := core.Renewal(key); ok {
			ws.notify(n)
		}
	}
}

func (ws watchers) notify(n node.Notice) {
	for _, ch := range ws[n.Key] {
		select {
		case <-ch:
		default:
		}
		if ch <- n; n.Final {
			close(ch)
		}
	}
	if n.Final {
		delete(ws, n.Key)
	}
}
