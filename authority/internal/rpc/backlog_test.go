package rpc_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestHeartbeat_PassesCommandsThatWaitForAPermit(t *testing.T) {
	t.Parallel()
	const commands = 1500 // more than a stream has in flight
	b := setup(t)
	a := b.join("node-a", "acme")
	giveUp := time.AfterFunc(time.Minute, func() { a.tunnel.Close() })
	defer giveUp.Stop()

	var seqs []uint64
	func() {
		_, resume := b.stallAcquire(a)
		defer resume()
		for range commands {
			c := acquireCommand(prod)
			c.Session, c.Nonce = a.session, a.nonce
			seqs = append(seqs, a.send(&pb.UpFrame{Body: &pb.UpFrame_Command{Command: c}})...)
		}
		require.Equal(t, "renewed", a.beat().GetCode())
	}()

	for _, seq := range seqs {
		require.Equal(t, "busy", a.awaitResponse(seq).GetAnswer().GetCode())
	}
}
