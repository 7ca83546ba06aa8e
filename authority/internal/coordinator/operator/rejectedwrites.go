package operator

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
)

// maxShownRejections bounds Situation.Rejections.
const maxShownRejections = 5

// addRejections reads the audit log only if a lease of s.Past has such a line, so that the search ends early.
func (c *Coordinator) addRejections(ctx context.Context, v View, s *Situation) error {
	marked := 0
	for _, l := range s.Past {
		if l.RejectedWrites() > 0 {
			marked++
		}
	}
	if marked == 0 {
		return nil
	}
	filter := store.AuditFilter{On: new(s.Record.Scope.String()), Actions: []string{coordinator.ActionWriteRejected}}
	lines, err := c.cfg.Store.FindAudit(ctx, filter, nil, min(marked, maxShownRejections))
	for _, line := range lines {
		s.Rejections = append(s.Rejections, v.Audit(line.Audit))
	}
	return err
}
