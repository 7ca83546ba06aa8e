package jobnet

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func buildClientHello(t testing.TB, name string) []byte {
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{ServerName: name}).Handshake() }() // it ends with the pipe
	hello := make([]byte, maxGreetingBytes)
	n, err := server.Read(hello)
	require.NoError(t, err)
	return hello[:n]
}

const testRequest = "PUT /prod HTTP/1.1\r\nhost: API.example.:8080\r\n\r\n"

func TestReadServerName_WaitsForTheWholeGreeting(t *testing.T) {
	t.Parallel()
	for _, greeting := range [][]byte{[]byte(testRequest), buildClientHello(t, "API.example")} {
		for _, n := range []int{1, 4, 5, 20, len(greeting) - 1} {
			_, isComplete := ReadServerName(greeting[:n])
			require.False(t, isComplete, "%q", greeting[:n])
		}
		name, isComplete := ReadServerName(greeting)
		require.Equal(t, "api.example", name)
		require.True(t, isComplete)
	}
}

func TestReadServerName_DoesNotWaitForOtherProtocols(t *testing.T) {
	t.Parallel()
	for _, greeting := range []string{"SSH-2.0-OpenSSH_9.2\r\n", "\x00\x00\x00\x08\x04\xd2\x16\x2f", "GET key\r\n", "GET / HTTP/1.0\r\n\r\n"} {
		name, isComplete := ReadServerName([]byte(greeting))
		require.Empty(t, name)
		require.True(t, isComplete, "%q", greeting)
	}
}

// FuzzReadServerName checks that no beginning of a greeting names another host than the whole.
func FuzzReadServerName(f *testing.F) {
	f.Add([]byte(testRequest), uint16(30))
	f.Add(buildClientHello(f, "api.example"), uint16(200))
	f.Fuzz(func(t *testing.T, greeting []byte, cut uint16) {
		whole, _ := ReadServerName(greeting)
		if name, _ := ReadServerName(greeting[:min(int(cut), len(greeting))]); name != "" {
			require.Equal(t, whole, name)
		}
	})
}
