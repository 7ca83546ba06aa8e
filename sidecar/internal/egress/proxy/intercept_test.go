package proxy_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCallerCheck_DoesNotLogAClientThatTimedOutAsAnotherUser(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{})
	b := setup(t, "127.0.0.1:1", options{serveAfter: closed})
	func() {
		defer close(closed)
		client, err := net.Dial("tcp", b.addr)
		require.NoError(t, err)
		defer client.Close()
		_, err = fmt.Fprintf(client, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", b.proxyPath("/prod"), b.addr)
		require.NoError(t, err)
	}()

	b.awaitLogMessage("a request was rejected, because its user was not found; its client may have timed out", 1)
	require.Empty(t, b.logs.FilterMessageSnippet("another user").All())
}
