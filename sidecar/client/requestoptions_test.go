package client_test

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// The numbers of two options that only a later release knows.
const (
	decisiveOption  = 999
	ignorableOption = 9999
)

func laterOptions(number protowire.Number) *pb.RequestOptions {
	m := &pb.RequestOptions{}
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), "value"))
	return m
}

// The options pass the client, the local API, the node, the codec, the API for nodes, the coordinator, the
// engine and the store.
func TestRequestOptions_ArriveUnchangedAtTheRules(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(prod(t))
	sent := laterOptions(ignorableOption)
	queued, markQueued := context.WithCancel(within(t))
	onEvent := client.OnEvent(func(e client.Event) {
		if e.Place.Request != "" {
			markQueued()
		}
	})
	c, on := dial(t, s), prod(t)
	waiting, stopWaiting := context.WithCancel(t.Context())
	var job sync.WaitGroup
	defer job.Wait()
	defer stopWaiting()
	job.Go(func() {
		defer markQueued()
		_, _ = c.Acquire(waiting, on, client.Wait(patience), client.WithRequestOptions(proto.CloneOf(sent)), onEvent)
	})
	<-queued.Done()

	var stored []waitqueue.Waiter
	s.Authority.AsOperator(func(o sidecartest.Operator) { stored = o.ListWaiters() })
	require.Len(t, stored, 1)
	arrived := stored[0].Request(stored[0].ScopeRequests[0]).Options
	require.True(t, proto.Equal(sent, wire.ToRequestOptions(arrived)), "%+v", arrived)
}

func TestAcquire_IsRefusedWithAnOptionThatTheSidecarLacks(t *testing.T) {
	t.Parallel()
	c := dial(t, sidecartest.Start(t, slow()))
	_, err := c.Acquire(within(t), prod(t), client.WithRequestOptions(laterOptions(decisiveOption)))
	requireUpgradeNeeded(t, err)
}
