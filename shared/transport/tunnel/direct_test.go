package tunnel_test

import (
	"crypto/tls"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
)

type payload = wrapperspb.BytesValue

const directLimit = 1 << 20

var (
	directNode = identity.Node{Name: "n1", Tenants: []string{"acme"}}
	patient    = tunnel.Options{HandshakeTimeout: time.Minute, WriteTimeout: time.Minute}
)

func connectDirect(t *testing.T, opts tunnel.Options) (pair tunneltest.Pair, client, server *tunnel.DirectStream[payload, payload]) {
	pair = tunneltest.Connect(t, tunneltest.NewPKI(t), directNode, opts, nil)
	client, err := tunnel.OpenDirect[payload, payload](pair.Dialled)
	require.NoError(t, err)
	server, err = tunnel.AcceptDirect[payload, payload](pair.Accepted, directLimit)
	require.NoError(t, err)
	return pair, client, server
}

func TestATunnelIsDirectOnlyIfBothEndsOfferIt(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	client := identity.ClientTLS(new(pki.Node(t, directNode)), pki.CA.Pool(), "localhost")
	server, later := identity.ServerTLS(pki.Server, pki.CA.Pool(), true), client.Clone()
	later.NextProtos = []string{"forgeyard-direct/2"}
	for name, c := range map[string]struct {
		client, server *tls.Config
		direct         bool
	}{
		"both":               {tunnel.OfferDirect(client), tunnel.OfferDirect(server), true},
		"an older authority": {tunnel.OfferDirect(client), server, false},
		"an older sidecar":   {client, tunnel.OfferDirect(server), false},
		"another protocol":   {later, tunnel.OfferDirect(server), false},
	} {
		l, err := tls.Listen("tcp", "127.0.0.1:0", c.server)
		require.NoError(t, err)
		defer l.Close()
		dialled := make(chan *tunnel.Tunnel)
		go func() {
			tun, _ := tunnel.Dial(t.Context(), l.Addr().String(), c.client, patient) // Accept fails too
			dialled <- tun
		}()
		conn, err := l.Accept()
		require.NoError(t, err)
		accepted, err := tunnel.Accept(t.Context(), conn, patient)
		require.NoError(t, err, name)
		for _, end := range []*tunnel.Tunnel{<-dialled, accepted} {
			require.Equal(t, c.direct, end.IsDirect(), name)
			end.Close()
		}
	}
}

func TestADirectStreamDeliversItsMessagesBeforeItsEnd(t *testing.T) {
	t.Parallel()
	aborted, sizes := status.Error(codes.Aborted, "register again"), []int{0, 1, 2 * directLimit}
	for why, want := range map[error]error{nil: io.EOF, aborted: aborted} {
		_, client, server := connectDirect(t, patient)
		go func() {
			for _, size := range sizes {
				_ = server.Send(wrapperspb.Bytes(make([]byte, size)))
			}
			server.End(why)
		}()
		for _, size := range sizes {
			m, err := client.Recv()
			require.NoError(t, err)
			require.Len(t, m.GetValue(), size)
		}
		_, err := client.Recv()
		require.ErrorIs(t, err, want)

		require.NoError(t, client.Send(&payload{}))
		_, err = server.Recv()
		require.Equal(t, codes.Unavailable, status.Code(err), "nothing is read after the end")
	}
}

func TestADirectStreamRejectsALargeMessageAndEndsWithItsTunnel(t *testing.T) {
	t.Parallel()
	pair, client, server := connectDirect(t, patient)
	sent := make(chan error)
	go func() { sent <- client.Send(wrapperspb.Bytes(make([]byte, directLimit))) }()
	_, err := server.Recv()
	require.Equal(t, codes.ResourceExhausted, status.Code(err))

	require.NoError(t, pair.Accepted.Close())
	require.Equal(t, codes.Unavailable, status.Code(<-sent))
	_, err = client.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestADirectStreamEndsAlthoughItsPeerDoesNotRead(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	_, client, server := connectDirect(t, tunnel.Options{HandshakeTimeout: time.Minute, WriteTimeout: 6 * time.Second})
	sent := make(chan error)
	go func() { sent <- client.Send(wrapperspb.Bytes(make([]byte, directLimit))) }()
	_, err := server.Recv() // it reads only the prefix
	require.Error(t, err)
	client.End(nil)
	require.Equal(t, codes.Unavailable, status.Code(<-sent))
}
