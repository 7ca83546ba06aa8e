package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/e2e/crowd"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// leasesOfNode is how many leases one operation renews.
const leasesOfNode = 10

// heartbeatWorkload lets nodes of package crowd renew their sessions as fast as they can. A sidecar cannot do
// that: it waits for its interval.
func heartbeatWorkload(ctx context.Context, l *lab, r row) (*work, error) {
	p, err := l.product()
	if err != nil {
		return nil, err
	}
	c, err := crowd.Gather(ctx, p.authority, crowd.Config{Prefix: fmt.Sprint("turn-", l.turns), Nodes: r.callers, TTL: 15 * time.Second, Interval: 3 * time.Second})
	if err != nil {
		return nil, err
	}
	held := make([][leasesOfNode]*pb.LeaseRef, r.callers)
	err = c.Each(func(caller int, n *crowd.Node) (err error) {
		for i := 0; i < leasesOfNode && err == nil; i++ {
			held[caller][i], err = n.Hold(fmt.Sprintf("%s%s-%d", freeScopes, l.lockName(r, caller), i), n.Name)
		}
		return err
	})
	return &work{
		meters: p.meters(),
		do:     timeOperation(func(_ context.Context, caller int) error { return c.Nodes[caller].Renew() }),
		finish: func(context.Context, int) error { // a release fails if its lease was lost
			return c.Each(func(caller int, n *crowd.Node) (err error) {
				for _, ref := range held[caller] {
					err = errors.Join(err, n.Release(ref))
				}
				return err
			})
		},
	}, err
}

// etcdNode has a connection, a stream and leases of its own.
type etcdNode struct {
	client *clientv3.Client
	stream etcdserverpb.Lease_LeaseKeepAliveClient
	leases []clientv3.LeaseID
}

// etcdKeepAlives sends the renewals of a node together, and then awaits their answers.
func etcdKeepAlives(ctx context.Context, l *lab, r row) (*work, error) {
	e, err := l.etcd()
	if err != nil {
		return nil, err
	}
	all := make([]etcdNode, r.callers)
	for i := range all {
		if err := all[i].grantLeases(ctx, e.address); err != nil {
			return nil, err
		}
	}
	return &work{
		meters: []meter{newProcessMeter("etcd", e.PID())},
		do:     timeOperation(func(_ context.Context, caller int) error { return all[caller].renewLeases() }),
		finish: func(ctx context.Context, _ int) (err error) {
			for _, n := range all {
				err = errors.Join(err, n.revokeLeases(ctx))
			}
			return err
		},
	}, nil
}

func (n *etcdNode) grantLeases(ctx context.Context, address string) (err error) {
	n.client, err = clientv3.New(clientv3.Config{Context: ctx, Endpoints: []string{address}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	for range leasesOfNode {
		granted, err := n.client.Grant(ctx, int64(waitTimeout.Seconds())) // the first must last until all nodes have joined
		if err != nil {
			return err
		}
		n.leases = append(n.leases, granted.ID)
	}
	n.stream, err = etcdserverpb.NewLeaseClient(n.client.ActiveConnection()).LeaseKeepAlive(ctx)
	return err
}

func (n *etcdNode) renewLeases() error {
	for _, id := range n.leases {
		if err := n.stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(id)}); err != nil {
			return err
		}
	}
	for range n.leases {
		if answer, err := n.stream.Recv(); err != nil {
			return err
		} else if answer.TTL <= 0 {
			return fmt.Errorf("lease %x has expired", answer.ID)
		}
	}
	return nil
}

func (n *etcdNode) revokeLeases(ctx context.Context) error {
	for _, id := range n.leases {
		if _, err := n.client.Revoke(ctx, id); err != nil {
			return err
		}
	}
	return n.client.Close()
}
