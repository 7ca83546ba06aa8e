package jobnet_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// The lines in this file are those that the types of release 0.5 write.

func TestConnectRequest_KeepsTheReleasedBytes(t *testing.T) {
	t.Parallel()
	const head = `{"hold_keys":["a","b"],"network_namespace":7,`
	dial := &jobnet.DialRequest{
		To:            netip.MustParseAddrPort("192.0.2.1:22"),
		Names:         []jobnet.Name{{Spellings: []string{"web1"}, IsLookedUp: true, IsForeign: true}},
		IsPlaceholder: true,
		IsNeighbour:   true,
	}
	const dialFields = `"to":"192.0.2.1:22","names":[{"spellings":["web1"],"is_looked_up":true,"is_foreign":true}],` +
		`"is_placeholder":true,"is_neighbour":true}`
	for fields, want := range map[string]jobnet.ConnectRequest{
		dialFields:                        {Dial: dial},
		`"socket_paths":["/run/a.sock"]}`: {DialSocket: &jobnet.DialSocketRequest{Paths: []string{"/run/a.sock"}}},
		`"lookup":"web1"}`:                {Lookup: &jobnet.LookupRequest{Name: "web1"}},
		`"lists_sockets":true}`:           {ListProviders: &jobnet.ListProvidersRequest{}},
		`"watches_ports":true}`:           {WatchPorts: &jobnet.WatchPortsRequest{}},
	} {
		want.HoldKeys = []string{"a", "b"}
		want.Namespace = 7
		requireEncoding(t, head+fields, want)
	}
}

func TestConnectRequest_IsDecodedToExactlyOneKind(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]jobnet.ConnectRequest{
		`{"lists_sockets":true,"watches_ports":true}`: {WatchPorts: &jobnet.WatchPortsRequest{}}, // as a run of 0.5 asks
		`{"of_a_later_release":true}`:                 {Dial: &jobnet.DialRequest{}},
		`null`:                                        {Dial: &jobnet.DialRequest{}},
	} {
		var got jobnet.ConnectRequest
		require.NoError(t, json.Unmarshal([]byte(line), &got))
		require.Equal(t, want, got, line)
	}
}

func TestConnectRequest_IsNotSentWithoutAKind(t *testing.T) {
	t.Parallel()
	_, err := json.Marshal(jobnet.ConnectRequest{HoldKeys: []string{"a"}})
	require.ErrorContains(t, err, "no kind")
}

func TestResponses_KeepTheReleasedBytes(t *testing.T) {
	t.Parallel()
	step := jobnet.ConnectResponse{Step: jobnet.ContainerBegins, Target: "/run/a.sock", Text: "fenced", Container: "c1"}
	lookup := jobnet.LookupResponse{Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, IsProxied: true}
	ports := &jobnet.PortList{Devices: map[string][]string{"lab/board:1": {"/dev/ttyS1"}}, Own: []string{"/dev/ttyS1"}}
	requireEncoding(t, `{"step":"container-begins","target":"/run/a.sock","text":"fenced","container":"c1"}`, step)
	requireEncoding(t, `{"addresses":["192.0.2.1"],"is_proxied":true}`, lookup)
	requireEncoding(t, `{"socket_patterns":["/run/*.sock"]}`, jobnet.ProvidersResponse{SocketPatterns: []string{"/run/*.sock"}})
	requireEncoding(t, `{"ports":{"devices":{"lab/board:1":["/dev/ttyS1"]},"own":["/dev/ttyS1"]}}`, jobnet.PortsResponse{Ports: ports})
	requireEncoding(t, `{}`, jobnet.PortsAcknowledgement{})
}

func TestRunMessage_KeepsTheReleasedBytes(t *testing.T) {
	t.Parallel()
	const lines = `{"flush":true}` + "\n" + `{"failure":"no descriptor"}` + "\n"
	ends := newStreamPair(t)
	require.NoError(t, ends[0].SendFlush())
	require.NoError(t, ends[0].SendSocketFailure(errors.New("no descriptor")))
	require.NoError(t, ends[0].CloseWrite())
	sent, err := io.ReadAll(ends[1])
	require.NoError(t, err)
	require.Equal(t, lines, string(sent))

	_, err = io.WriteString(ends[1], lines)
	require.NoError(t, err)
	for _, want := range []jobnet.RunMessage{{Flush: &jobnet.FlushRequest{}}, {Socket: &jobnet.SocketResponse{Failure: "no descriptor"}}} {
		got, err := ends[0].ReceiveRunMessage()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

// requireEncoding checks both directions.
func requireEncoding[T any](t *testing.T, line string, message T) {
	t.Helper()
	encoded, err := json.Marshal(message)
	require.NoError(t, err)
	require.Equal(t, line, string(encoded))
	var decoded T
	require.NoError(t, json.Unmarshal([]byte(line), &decoded))
	require.Equal(t, message, decoded)
}
