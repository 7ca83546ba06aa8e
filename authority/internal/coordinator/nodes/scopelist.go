package nodes

import (
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// checkScopesListed rejects work on a scope that its tenant does not list. A reset hook, a reconciler
// and a request that demands a keep are granted only a scope that was used before. They pass, so that
// a scope that was removed from the list can be reopened, and its pipeline can finish.
func (c *Coordinator) checkScopesListed(w waitqueue.Waiter) error {
	if w.Purpose != lease.Work || w.IfKept {
		return nil
	}
	mayAcquire := func(entry string) bool {
		example, err := scope.Parse(strings.ReplaceAll(entry, "*", "x"))
		return err == nil && c.core.CheckMayAcquire(w.Node, example) == nil
	}
	for _, a := range w.Asks {
		if err := c.core.CheckScopeListed(a.Scope, mayAcquire); err != nil {
			return err
		}
	}
	return nil
}
