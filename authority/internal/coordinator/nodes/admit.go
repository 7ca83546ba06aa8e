package nodes

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/buildinfo"
	"github.com/forgeyard/concurrency/shared/lease"
)

// ErrNodeRevoked says that an operator has revoked or removed the node.
var ErrNodeRevoked = errors.New(string(lease.NodeRevoked))

// admitAndRecordVisit records the visit of a node. It returns the stored node, and why it is refused, or "".
func (c *Coordinator) admitAndRecordVisit(ctx context.Context, caller Caller, r Registration) (_ store.Node, refusal string, err error) {
	software := buildinfo.WithRelease(r.Software)
	if input.CheckOptionalName("software", software) != nil {
		software = "unreadable" // only displayed, so no reason to reject the node
	}
	if refusal, err := c.nodeRefusalReason(ctx, caller); err != nil || refusal != "" {
		return store.Node{}, refusal, err
	}
	n, err := c.cfg.Store.SeeNode(ctx, store.Visit{
		Node: caller.Node, Tenants: caller.Tenants, Certificate: caller.Certificate, Via: c.cfg.Replica,
		Software: software, OneJob: r.OneJob,
	})
	if err != nil {
		return store.Node{}, "", fmt.Errorf("admit node: %w", err)
	}
	return n, n.Refuses(caller.Certificate), nil
}

// nodeRefusalReason returns why the caller is not served, or "" if it is.
func (c *Coordinator) nodeRefusalReason(ctx context.Context, caller Caller) (string, error) {
	named, err := c.cfg.Store.Named(ctx, caller.Node)
	if err != nil {
		return "", fmt.Errorf("admit node: %w", err)
	}
	return store.Refusal(named, caller.Tenants, caller.Certificate), nil
}

// endSessionIfRevoked checks the node again after its session was created. A revocation that
// came in between is either found here, or finds the session and ends it.
func (c *Coordinator) endSessionIfRevoked(ctx context.Context, caller Caller) (refusal string, err error) {
	refusal, err = c.nodeRefusalReason(ctx, caller)
	if err != nil || refusal == "" {
		return "", err
	}
	_, err = c.core.EndSession(ctx, lease.RevokeRequest{Node: caller.Node, Tenants: caller.Tenants, Actor: lease.Authority, Reason: refusal})
	return refusal, err
}

// revocationReason says who revoked the node and why, as far as that can be read.
func (c *Coordinator) revocationReason(ctx context.Context, caller Caller) string {
	why, err := c.nodeRefusalReason(ctx, caller)
	if err != nil {
		return err.Error()
	}
	return why
}

func (c *Coordinator) refuseNode(caller Caller, refusal string, err error) (lease.Answer, bool, error) {
	if err != nil {
		return lease.Answer{}, false, err
	}
	c.metrics.refusedNodes.Inc()
	c.cfg.Log.Warn("node refused", zap.String("node", caller.Node), zap.String("reason", refusal))
	return coordinator.Refuse(lease.NodeRevoked, refusal)
}
