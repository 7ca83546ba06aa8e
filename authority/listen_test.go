package authority

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// A sidecar keeps the port that it was started with, so the log says when to restart it.
func TestANewPortSaysWhatToDoWithSidecars(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	cfg := ListenConfig{Nodes: "127.0.0.1:0", OperatorAPI: "127.0.0.1:0", Ops: "127.0.0.1:0"}
	core, logs := observer.New(zap.WarnLevel)
	l, err := openListeners(cfg, []Addresses{{Nodes: taken.Addr().String()}}, zap.New(core))
	require.NoError(t, err)
	other := l.nodes.Addr().String()
	l.close()
	warned := logs.TakeAll()
	require.Len(t, warned, 1)
	require.Contains(t, warned[0].Message, "Running sidecars still try the former port: restart them")

	require.NoError(t, taken.Close())
	l, err = openListeners(cfg, []Addresses{{Nodes: taken.Addr().String()}, {Nodes: other}}, zap.New(core))
	require.NoError(t, err)
	defer l.close()
	require.Equal(t, taken.Addr(), l.nodes.Addr())
	warned = logs.TakeAll()
	require.Len(t, warned, 1)
	require.Contains(t, warned[0].Message, "Restart the sidecars that were started while it had another one")
}
