package nodetest

import (
	"context"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/codec"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Do sends a command once. A *node.MalformedError is final. After any other error the command may
// have run: send it again.
func (c *Conn) Do(ctx context.Context, cmd node.Command) (lease.Answer, error) {
	if err := c.checkSession(cmd.Session, cmd.Nonce); err != nil {
		return lease.Answer{}, err
	}
	request, err := codec.EncodeCommand(cmd, c.peer.Node)
	if err != nil {
		return lease.Answer{}, err
	}
	decoded, err := inmemory.DecodeCommand(request)
	if err != nil {
		return lease.Answer{}, toNodeError(err)
	}
	response, err := decoded.Run(ctx, c.replica.Nodes, c.caller)
	if err != nil {
		return lease.Answer{}, toNodeError(err)
	}
	return codec.DecodeAnswer(response)
}
