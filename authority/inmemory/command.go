package inmemory

import "github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"

// Command is a command of a node, as the authority has decoded it. Its method Run puts it to Replica.Nodes.
type Command = nodeapi.Command

// DecodeCommand reads an encoded message Command with the code of the real authority. Malformed reports
// true for its errors.
func DecodeCommand(encoded []byte) (Command, error) { return nodeapi.DecodeCommand(encoded) }
