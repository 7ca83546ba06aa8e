package uplink_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// The end of the session is the end of every hold of the node. Only the command for it may say so,
// and not one whose kind was forgotten here.
func TestOnlyItsOwnCommandClosesTheSession(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	s := r.register(t, "s1")
	f.connected(s)

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err := f.Do(ctx, node.Command{ID: "of-no-kind", Session: "s1", Nonce: "nonce-1"})
	var malformed *node.MalformedError
	require.ErrorAs(t, err, &malformed)
	require.ErrorContains(t, err, "of-no-kind")

	done := call(func() (lease.Answer, error) {
		return f.Do(t.Context(), node.Command{ID: "close", Session: "s1", Nonce: "nonce-1", Close: true})
	})
	sent := s.frame()
	require.Equal(t, "close", sent.GetCommand().GetCommandId(), "the other one was not sent")
	require.NotNil(t, sent.GetCommand().GetClose())
	s.answer(released(sent.GetSeq()))
	require.NoError(t, receive(t, done).err)
}
