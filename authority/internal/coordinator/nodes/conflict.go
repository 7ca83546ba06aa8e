package nodes

import (
	"context"
	"fmt"
)

// describeConflictHosts tells the two processes of a node conflict apart, by what the one with the session
// has reported. It returns "" if that is not known.
func (c *Coordinator) describeConflictHosts(ctx context.Context, caller Caller, address string) string {
	named, err := c.cfg.Store.Named(ctx, caller.Node)
	if err != nil { // the refusal is complete without it
		return ""
	}
	for _, n := range named {
		if h := n.Health; n.Of(caller.Tenants) && h.Host != "" {
			return fmt.Sprintf(". The node last reported from host %s at %s; this process connects from %s", h.Host, h.Address, address)
		}
	}
	return ""
}
