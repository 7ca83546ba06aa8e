package inmemory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"
)

// Command is a command of a node, as the authority has decoded it. Its method Run puts it to Replica.Nodes.
type Command = nodeapi.Command

// DecodeCommand reads an encoded message Command with the code of the real authority. Malformed reports
// true for its errors.
func DecodeCommand(encoded []byte) (Command, error) { return nodeapi.DecodeCommand(encoded) }

// EvidenceMessage returns the message with which the real authority responds to a node's query for evidence.
func (r *Replica) EvidenceMessage(ctx context.Context, caller Caller, scope string) (*nodeapi.Evidence, error) {
	return nodeapi.ReadEvidence(ctx, r.Nodes, r.Operators, caller, scope)
}
