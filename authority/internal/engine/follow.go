package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/scope"
)

// idleLooks is how many times in a row queues are looked at again at once although
// nothing changed.
const idleLooks = 8

// look is a second look at queues that a transaction could not serve, since it
// had not locked all that they wait for.
type look struct {
	key  string
	idle int // looks before this one, in a row, that changed nothing
}

// follow enqueues the second looks that a transaction asks for. They are hints:
// what does not fit into the queue is marked as due, and the next sweep finds it.
func (e *Engine) follow(batch []*call, outcome decide.Outcome) {
	idle := e.looked(batch) + 1
	if len(outcome.Served)+len(outcome.Ended)+len(outcome.Moved) > 0 {
		idle = 0
	}
	for _, set := range outcome.Again {
		l := look{key: fmt.Sprint(set), idle: idle}
		if e.looking[l.key] {
			continue
		}
		c := &call{ctx: context.Background(), command: decide.Command{Action: decide.Serve(set)}, answer: make(chan Reply, 1), look: l}
		if idle > idleLooks || enqueue(e, e.commands, c) != nil {
			e.metrics.looks.WithLabelValues("left").Inc()
			continue
		}
		e.looking[l.key] = true
		e.metrics.looks.WithLabelValues("queued").Inc()
	}
}

// looked forgets the looks of a batch and returns how many changed nothing
// before.
func (e *Engine) looked(batch []*call) int {
	idle := 0
	for _, c := range batch {
		if c.look.key != "" {
			delete(e.looking, c.look.key)
			idle = max(idle, c.look.idle)
		}
	}
	return idle
}

// widen adds what a transaction found out that it has to lock.
func widen(scopes []scope.Scope, err *decide.WiderError) []scope.Scope {
	for _, sc := range err.Scopes {
		if !slices.Contains(scopes, sc) {
			scopes = append(scopes, sc)
		}
	}
	return scopes
}
