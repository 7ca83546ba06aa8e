package engine

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/engine/recovery"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// LogDeclaration keeps a declaration for the recovery from a failover. g is the generation from before it was stored.
// After ErrRecovering the node must get no response.
func (e *Engine) LogDeclaration(g epoch.Generation, d recovery.Declaration) error {
	m := e.members
	return m.writeLog(g, func() { m.log.RecordDeclaration(d, e.opts.Clock.Boot()) })
}

// rewriteDeclarations stores the declarations of this replica that a failover has lost. A node repeats its declaration
// only when it registers, and until then its devices would reopen without a reset (FC-82).
func (e *Engine) rewriteDeclarations(ctx context.Context) error {
	m := e.members
	m.mu.Lock()
	declarations := m.log.ListDeclarations()
	m.mu.Unlock()
	for _, d := range declarations {
		if err := e.rewriteDeclaration(ctx, d); err != nil {
			return fmt.Errorf("store the reset hooks of node %s again: %w", d.Visit.Node, err)
		}
	}
	return nil
}

func (e *Engine) rewriteDeclaration(ctx context.Context, d recovery.Declaration) error {
	named, err := e.store.Named(ctx, d.Visit.Node)
	if err != nil {
		return err
	}
	lacksNode, lacksHooks := d.FindLoss(named)
	if lacksNode {
		if _, err := e.store.SeeNode(ctx, d.Visit); err != nil {
			return err
		}
	}
	if !lacksHooks {
		return nil
	}
	return e.store.SaveResetHooks(ctx, d.Hooks)
}
