package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// ForeignTenantError says that a node named a scope outside its tenants.
type ForeignTenantError struct {
	Node    string
	Scope   scope.Scope
	Tenants []string // the node's own
}

// Error implements error.
func (e *ForeignTenantError) Error() string {
	text := fmt.Sprintf("scope %s: node %s may not use tenant %q, only %s",
		e.Scope, e.Node, e.Scope.Tenant(), strings.Join(e.Tenants, ", "))
	if len(e.Tenants) > 0 {
		text += ". Use for example " + e.Tenants[0] + strings.TrimPrefix(e.Scope.String(), e.Scope.Tenant())
	}
	return text
}

// NodeMay fails with *ForeignTenantError unless the scope's tenant is one of
// the node's certificate. System scopes belong to no node (I10).
func NodeMay(node string, tenants []string, s scope.Scope) error {
	if NodeOf(tenants, s.Tenant()) {
		return nil
	}
	return &ForeignTenantError{Node: node, Scope: s, Tenants: tenants}
}

// NodeOf reports whether a tenant is one of a node's certificate.
func NodeOf(tenants []string, tenant string) bool {
	return tenant != scope.SystemTenant && slices.Contains(tenants, tenant)
}
