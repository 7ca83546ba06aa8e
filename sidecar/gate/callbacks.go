package gate

import (
	"sync"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// holdCallbacks are functions that run once, at one kind of event of a hold.
type holdCallbacks struct {
	mu   sync.Mutex
	sets map[ownership.Key]*callbackSet
}

type callbackSet struct {
	done  bool
	next  int
	funcs map[int]func()
}

func (e *holdCallbacks) getOrCreateLocked(key ownership.Key) *callbackSet {
	s := e.sets[key]
	if s == nil {
		s = &callbackSet{funcs: map[int]func(){}}
		e.sets[key] = s
	}
	return s
}

func (e *holdCallbacks) add(key ownership.Key, f func()) (cancel func()) {
	e.mu.Lock()
	s := e.getOrCreateLocked(key)
	if s.done {
		e.mu.Unlock()
		f()
		return func() {}
	}
	id := s.next
	s.next++
	s.funcs[id] = f
	e.mu.Unlock()
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(s.funcs, id)
	}
}

// runAll runs the functions of a hold. If that is final, later ones run as soon as they are added.
func (e *holdCallbacks) runAll(key ownership.Key, final bool) {
	e.mu.Lock()
	s := e.getOrCreateLocked(key)
	s.done = s.done || final
	fs := s.funcs
	s.funcs = map[int]func(){}
	e.mu.Unlock()
	for _, f := range fs {
		f()
	}
}

func (e *holdCallbacks) forget(key ownership.Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.sets, key)
}

// runAndForget runs the functions of a hold and keeps nothing of it.
func (e *holdCallbacks) runAndForget(key ownership.Key) {
	e.mu.Lock()
	var fs map[int]func()
	if s := e.sets[key]; s != nil {
		fs, s.funcs = s.funcs, nil
		delete(e.sets, key)
	}
	e.mu.Unlock()
	for _, f := range fs {
		f()
	}
}

// OnCut registers f, which must end a connection, tunnel or stream and must
// not block. When the hold was cut already f runs at once. The returned
// function cancels the registration.
func (g *Gate) OnCut(key ownership.Key, f func()) (cancel func()) { return g.cuts.add(key, f) }

// Cut ends everything of the hold, for good. It returns when every registered
// function has run.
func (g *Gate) Cut(key ownership.Key) {
	g.cuts.runAll(key, true)
	g.finalCuts.runAll(key, true)
}

// Suspend runs what OnCut has registered so far. The hold may be owned again later.
func (g *Gate) Suspend(key ownership.Key) { g.cuts.runAll(key, false) }

// OnLoss is OnCut for what outlasts Suspend, such as a listener.
func (g *Gate) OnLoss(key ownership.Key, f func()) (cancel func()) { return g.finalCuts.add(key, f) }

// OnRelease is OnCut for open-ended calls, such as a console. f asks the call to end when the
// holder releases the hold. A call that does not end is cut later.
func (g *Gate) OnRelease(key ownership.Key, f func()) (cancel func()) {
	return g.releases.add(key, f)
}

// HangUp runs what OnRelease registered. Call it after Releasing was published:
// nothing is admitted any more.
func (g *Gate) HangUp(key ownership.Key) { g.releases.runAll(key, true) }

// OnForget registers f to run when the gate forgets the hold. For a lost hold that is long after
// the cut. f must not block. It never runs for a hold that is forgotten already.
func (g *Gate) OnForget(key ownership.Key, f func()) { g.forgets.add(key, f) }
