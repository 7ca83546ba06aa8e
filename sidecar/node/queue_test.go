package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestQueue_TellsACallerOfAnotherBlockWithTheSameText(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.queueRequest()
	for _, id := range []string{"1", "2"} {
		place := ownership.Place{Request: b.currentTerm(key).Place.Request, Parked: "a restore", ParkedFor: lease.HistoryCut, BlockID: id}
		b.deliverPosition(node.QueueStatus{Place: place, State: waitqueue.Waiting})
		require.Equal(t, id, b.notices[key].Place.BlockID)
	}
}

func TestStoreFailure_IsShownToQueuedCallerWhileItIsRepeated(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.queueRequest()
	b.applyEvent(node.News{StoreFailure: "it is full"})
	require.Equal(t, "it is full", b.notices[key].StoreFailure)
	b.advanceClock(6 * time.Second)
	b.renewSession()
	require.Empty(t, b.notices[key].StoreFailure)
}

func TestStoreFailure_EndsWithTheGrant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	b.applyEvent(node.News{StoreFailure: "it is full"})
	b.applyEvent(b.newGrant())
	require.Empty(t, b.currentTerm(key).StoreFailure)
}

func TestQueue_NamesAReservationAsTheCauseOfTheWait(t *testing.T) {
	t.Parallel()
	response := &lease.Answer{Code: lease.Queued, Reason: lease.ScopeReserved, Detail: "for al until 12:00"}
	require.Equal(t, "reserved: for al until 12:00", node.DescribeQueued(response))
}
