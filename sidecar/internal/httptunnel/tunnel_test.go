package httptunnel_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// fakeProxy responds to each CONNECT with one text, and reports the request.
type fakeProxy struct {
	response string
	requests chan *http.Request
}

func newFakeProxy(response string) fakeProxy {
	return fakeProxy{response: response, requests: make(chan *http.Request, 8)}
}

func (p fakeProxy) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	go func() {
		if r, err := http.ReadRequest(bufio.NewReader(theirs)); err == nil {
			p.requests <- r
		}
		if p.response != "" {
			io.WriteString(theirs, p.response)
			theirs.Close()
		}
	}()
	return ours, nil
}

func parse(t *testing.T, text string) *url.URL {
	u, err := httptunnel.ParseURL(text)
	require.NoError(t, err)
	return u
}

func TestThrough_LeavesTheGreetingOfTheServerUnread(t *testing.T) {
	proxy := newFakeProxy("HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\nSSH-2.0")

	c, err := httptunnel.Through(parse(t, "ci:p%40ss@proxy:3128"), proxy.dial)(t.Context(), "tcp", "web1:22")
	require.NoError(t, err)

	greeting, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Equal(t, "SSH-2.0", string(greeting))
	request := <-proxy.requests
	require.Equal(t, "CONNECT web1:22", request.Method+" "+request.RequestURI)
	require.Equal(t, "Basic Y2k6cEBzcw==", request.Header.Get("Proxy-Authorization"))
}

func TestThrough_ReportsARefusal(t *testing.T) {
	proxy := newFakeProxy("HTTP/1.1 407 Who\r\n\r\n")

	_, err := httptunnel.Through(parse(t, "http://ci:secret@proxy"), proxy.dial)(t.Context(), "tcp", "web1:22")

	require.EqualError(t, err, "the HTTP proxy proxy:80 responded 407 Proxy Authentication Required to CONNECT web1:22")
}

func TestThrough_StopsWaitingWhenTheContextEnds(t *testing.T) {
	proxy := newFakeProxy("")
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-proxy.requests
		cancel()
	}()

	_, err := httptunnel.Through(parse(t, "proxy:3128"), proxy.dial)(ctx, "tcp", "web1:22")

	require.ErrorIs(t, err, context.Canceled)
}

func TestParseURL_RejectsWhatCannotWork(t *testing.T) {
	for _, text := range []string{
		"https://ci:secret@proxy", "socks5://ci:secret@proxy:1080", "http://ci:secret@", "http://ci:secret@proxy:0",
		"http://ci:secret@proxy/wpad.dat", "http://ci:secret#1@proxy", "http://ci:secret%@proxy",
	} {
		_, err := httptunnel.ParseURL(text)
		require.Error(t, err, text)
		require.NotContains(t, err.Error(), "secret")
	}
}

func FuzzParseURL(f *testing.F) {
	for _, text := range []string{"proxy:3128", "http://ci:p%40ss@[::1]:8080/", "https://proxy", "proxy:0"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := httptunnel.ParseURL("ci:s3cret@" + text)
		if err != nil {
			require.NotContains(t, err.Error(), "s3cret")
			return
		}
		require.Equal(t, "http", u.Scheme)
		require.NotEmpty(t, u.Hostname())
	})
}
