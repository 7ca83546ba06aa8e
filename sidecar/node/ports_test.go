package node_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func portUser() []node.Survivor {
	return []node.Survivor{{PID: 4712, StartTime: 2, Name: "picocom", Port: "/dev/ttyUSB0"}}
}

// acquireBoard is acquireHold for a device.
func (b *testBed) acquireBoard(labels device.Labels) (key ownership.Key, l lease.Lease) {
	b.keys++
	binary.BigEndian.PutUint64(key[:], b.keys)
	s, _ := scope.Parse("acme/device:board")
	b.applyEvent(node.Start{Keys: []ownership.Key{key}, Request: node.Request{ScopeRequest: node.ScopeRequest{Scope: s}, Wait: time.Hour, Binding: node.Binding{Stream: true}}})
	granted := b.newGrant()
	granted.Answer.Lease.Labels = labels
	b.applyEvent(granted)
	l = *granted.Answer.Lease
	l.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	return key, l
}

func TestPorts_DeviceWithoutAPathNeedsNoSearch(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, _ := b.acquireBoard("model=demo")
	b.applyEvent(node.Release{Hold: key})
	require.True(t, b.hasPending(isRelease))
	require.Zero(t, b.lastSearch)
}

func TestPorts_OpenPortDelaysTheRelease(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, l := b.acquireBoard("tty=/dev/ttyUSB0")
	b.survivors = portUser()
	b.applyEvent(node.Release{Hold: key})
	require.False(t, b.lastSearch.Ports.MayKill)
	require.True(t, b.notices[key].Given(), "the caller may have the port open itself")

	b.renewFor(time.Minute, l)
	require.True(t, b.lastSearch.Ports.MayKill)
	require.Empty(t, b.lastSearch.Known, "a known process is killed without further proof")
	require.Equal(t, "picocom (4712) on /dev/ttyUSB0", b.takeMessage(isSurvivorReport).Command.Result.Survivors)

	b.restartNode()
	b.registerSession(true, l)
	b.renewFor(time.Minute, l)
	require.False(t, b.hasPending(isRelease))
	require.Empty(t, b.lastSearch.Known)

	b.survivors = nil
	b.renewFor(time.Second, l)
	require.True(t, b.hasPending(isRelease))
}

func TestPorts_NextHoldWaitsIfTheAuthorityHasNotHeardOfThePort(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	_, l := b.acquireBoard("tty=/dev/ttyUSB0")
	b.survivors = portUser()
	b.forceRelease(l)
	next, nextLease := b.acquireBoard("tty=/dev/ttyUSB0")
	b.renewFor(5*time.Second, nextLease)
	require.NotEqual(t, ownership.Owned, b.notices[next].State)

	b.survivors = nil
	b.renewFor(time.Second, nextLease)
	require.Equal(t, ownership.Owned, b.notices[next].State)
}
