package engine

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
)

// Domains returns what this replica knows of the domains.
func (e *Engine) Domains() *domaincache.Cache { return e.domains }

// Renews fails with domaincache.ErrWaits while this replica must extend nothing that a node holds
// (DESIGN 5.10).
func (e *Engine) Renews() error { return e.domains.Renews(e.generation()) }

// admit queues a command. That of a node waits with its heartbeats, because its answer may extend a lease.
func (e *Engine) admit(c *call) error {
	if speaks(c.command.Action) {
		if err := e.Renews(); err != nil {
			return err
		}
	}
	return enqueue(e, e.commands, c)
}

func speaks(a decide.Action) bool {
	return a.Verb == decide.VerbRegister || a.Verb == decide.VerbClaim || a.Verb == decide.VerbRenew
}

// Cut treats the history as cut, because the store has lost something that this replica has seen.
func (e *Engine) Cut(ctx context.Context, why string) error {
	g := e.generation()
	return e.raise(ctx, errors.New(why), g, g)
}
