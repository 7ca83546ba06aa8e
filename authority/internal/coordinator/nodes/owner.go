package nodes

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
)

// WhyNotOwner says why a job whose own site is down must not come to this one for these scopes or
// patterns. It returns an empty text if this site grants all of them. It does not read the store.
func (c *Coordinator) WhyNotOwner(caller Caller, texts []string) (string, error) {
	if len(texts) == 0 || len(texts) > lease.MaxScopes {
		return "", &input.Error{Field: "scopes", Value: strconv.Itoa(len(texts)), Problem: fmt.Sprintf("must be 1 to %d scopes", lease.MaxScopes)}
	}
	facts := c.core.Facts(c.StoreNow())
	for _, text := range texts {
		pattern, err := domain.ParsePattern(text)
		if err != nil {
			return "", input.ScopeError("scopes", text, err)
		}
		if tenant, _, _ := strings.Cut(string(pattern), "/"); !access.NodeOf(caller.Tenants, tenant) {
			return fmt.Sprintf("node %s is not enrolled for the tenant %s", caller.Node, tenant), nil
		}
		if facts.Domains == nil {
			return "its authority has joined no other site", nil
		}
		if barred := facts.Barred(string(pattern), true); barred != nil {
			return barred.Detail, nil
		}
	}
	return "", nil
}
