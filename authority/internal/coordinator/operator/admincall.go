package operator

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// AdminCall is the creation of a join token, or a decision about a node, a site or a domain.
type AdminCall struct {
	CommandID string
	Method    string
	Request   []byte           // encoded
	Run       coordinator.Call // checks the rights of the user
}

// RunAdminCall is coordinator.Core.RunOrReplay for an administrator. The digest covers what the
// user administers, so that a user who has lost a tenant cannot fetch its join token again.
func (c *Coordinator) RunAdminCall(ctx context.Context, p access.Person, call AdminCall) ([]byte, lease.Answer, error) {
	if err := p.May(access.Admin); err != nil {
		return nil, lease.Answer{}, err
	}
	sum := coordinator.Digest("admin-call", []any{call.Method, call.Request, store.Ordered(p.Patterns(access.Admin))})
	cmd, err := c.core.IdentifyCommand(p.Principal(), call.CommandID, sum)
	if err != nil {
		refusal, _, err := coordinator.RefuseCommand(err)
		return nil, refusal, err
	}
	return c.core.RunOrReplay(ctx, cmd, call.Run)
}
