package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

func (d *devSidecar) secondSidecarFlags() []string {
	return []string{"--node", d.cfg.Node + "-2", "--data-dir", d.cfg.DataDir + "-2"}
}

func (d *devSidecar) certificatePath() string { return filepath.Join(d.cfg.DataDir, "node.pem") }

// nodeListTimeout is how long the authority may take to list its nodes.
const nodeListTimeout = 5 * time.Second

// checkNodeNameFree refuses a new node whose name another sidecar uses: the authority would never
// accept its session. An earlier start from the same directory may keep its name.
func (d *devSidecar) checkNodeNameFree(ctx context.Context) error {
	if _, err := os.Stat(d.certificatePath()); err == nil {
		return nil
	}
	a, err := operator.Connect(d.authority.OperatorConfig)
	if err != nil {
		return nil // the sidecar itself needs no operator's file
	}
	defer a.Close()
	ctx, giveUp := context.WithTimeout(ctx, nodeListTimeout)
	defer giveUp()
	if alive, err := a.NodeAlive(ctx, d.cfg.Node); err == nil && alive {
		return fmt.Errorf("another sidecar is connected as node %s. Give this one a name of its own, for example --node %s-2", d.cfg.Node, d.cfg.Node)
	}
	return nil
}

// pickAllowedAndDeniedTenant returns a tenant whose scopes this node may hold, and one of the
// authority for which its certificate is not valid, if there is one.
func (d *devSidecar) pickAllowedAndDeniedTenant() (own, other string) {
	own = d.authority.Tenants[0]
	chain, err := identity.LoadCertificates(d.certificatePath())
	if err != nil {
		return own, ""
	}
	node, err := identity.NodeOf(chain[0], identity.DefaultTrustDomain)
	if err != nil {
		return own, ""
	}
	for _, tenant := range d.authority.Tenants {
		if !node.MayHold(tenant) {
			other = tenant
		}
	}
	if !node.MayHold(own) {
		own = node.Tenants[0]
	}
	return own, other
}

// otherTenantAdvice says how to use the scopes of a tenant that this node may not hold.
func (d *devSidecar) otherTenantAdvice(own, other string) string {
	if other == "" {
		return ""
	}
	start := append([]string{"forgeyard-sidecar", "dev", "--authority", d.authorityDir}, d.secondSidecarFlags()...)
	return fmt.Sprintf("This node enrolled for %s, not for %s. For scopes of %s, start another sidecar:\n\n  %s\n\n", own, other, other, defaultpath.CommandLine(start...))
}
