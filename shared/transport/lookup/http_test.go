package lookup

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimedTransport_LimitsTheBodyButNotTheLookup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := newFakeResolver(20*time.Second, "192.0.2.1")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			names.lookUp(ctx)
			conn, server := net.Pipe()
			go func() {
				_, _ = server.Read(make([]byte, 4096))
				_, _ = io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n")
			}()
			return conn, nil
		}}
		client := http.Client{Transport: TimedTransport{Transport: transport, Timeout: 15 * time.Second}}
		began := time.Now()
		response, err := client.Get("http://db.example/")
		require.NoError(t, err)
		defer response.Body.Close()

		_, err = io.ReadAll(response.Body)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 35*time.Second, time.Since(began))
	})
}
