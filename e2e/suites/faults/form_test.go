package faults_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
)

// form is one way out of a sidecar.
type form struct {
	name    string
	network string // of the provider's socket
	scheme  string // of its URL in the sidecar's configuration; empty: it has none there
	routes  []map[string]any
	speaks  protocol
	// call makes one call as the form's callers do, and returns what the caller
	// was told. When ctx ends the caller is gone.
	call func(ctx context.Context, c *cell) string
	keys bool // its calls have a key: a repeat is known for one
	// endless: no call ends by its age. Who has lost patience gives the hold back.
	endless bool
}

func allForms() []form {
	return []form{
		{name: "base URL", network: "tcp", scheme: "http", speaks: httpProtocol(), call: callWeb, keys: true},
		{name: "tcp", network: "tcp", scheme: "tcp", speaks: streamProtocol(), call: callStream("tcp"), endless: true},
		{name: "unix socket", network: "unix", scheme: "unix", speaks: streamProtocol(), call: callStream("unix"), endless: true},
		{name: "CONNECT", network: "tcp", scheme: "connect", speaks: streamProtocol(), call: callConnect, endless: true},
		{name: "declared", network: "tcp", speaks: httpProtocol(), call: callDeclared, keys: true, endless: true},
		{name: "upgrade", network: "tcp", scheme: "http", routes: []map[string]any{{"name": "exec", "path": "/exec", "kind": "mutation", "upgrade": true}},
			speaks: upgradeProtocol(), call: callUpgrade, keys: true, endless: true},
		{name: "gRPC", network: "tcp", scheme: "http", speaks: grpcProtocol(), call: callRPC("deploy-42"), keys: true},
		{name: "gRPC, no key", network: "tcp", scheme: "http", speaks: grpcProtocol(), call: callRPC("")}, // its message is not read whole before it goes on
	}
}

// requestText is what callers send, in one piece: its provider looks for it.
func requestText() string { return strings.Repeat("plan ", 200) }

func httpProtocol() protocol {
	return protocol{
		receive: func(c io.ReadWriter, much part) error {
			r, err := http.ReadRequest(bufio.NewReaderSize(c, 16)) // it reads no further than it must
			if err != nil {
				return err
			}
			_, err = io.CopyN(io.Discard, r.Body, int64(len(much.prefixOf(requestText()))))
			return err
		},
		answer: "HTTP/1.1 201 Created\r\nContent-Length: 1000\r\n\r\n" + strings.Repeat("x", 1000),
	}
}

func callWeb(ctx context.Context, c *cell) string {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.hold.GetBaseUrls()[c.id()]+"/plans", strings.NewReader(requestText()))
	if err != nil {
		return err.Error()
	}
	r.Header.Set("Idempotency-Key", "deploy-42")
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return describeError(ctx, err)
	}
	defer resp.Body.Close()
	said := describeResponse(resp)
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		said += ", broken off"
	}
	return said
}

func streamProtocol() protocol {
	return protocol{
		receive: func(c io.ReadWriter, much part) error {
			_, err := io.CopyN(io.Discard, c, int64(len(much.prefixOf(requestText()))))
			return err
		},
		answer: strings.Repeat("done ", 200),
	}
}

func callStream(network string) func(context.Context, *cell) string {
	return func(ctx context.Context, c *cell) string {
		conn, err := net.Dial(network, c.hold.GetAddresses()[c.id()])
		if err != nil {
			return describeError(ctx, err)
		}
		defer conn.Close()
		return sendAndReadAll(ctx, conn, conn)
	}
}

// sendAndReadAll sends a request over a connection, and reads to its end.
func sendAndReadAll(ctx context.Context, c net.Conn, from io.Reader) string {
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if _, err := io.WriteString(c, requestText()); err != nil {
		return describeError(ctx, err)
	}
	answer, err := io.ReadAll(from)
	if err != nil {
		return describeError(ctx, err)
	}
	return fmt.Sprintf("%d bytes, end", len(answer))
}

// callConnect asks the hold's proxy for a tunnel to the provider.
func callConnect(ctx context.Context, c *cell) string {
	to := c.provider.address
	return callThroughTunnel(ctx, http.StatusOK, c.hold.GetAddresses()["https_proxy"], "CONNECT "+to+" HTTP/1.1\r\nHost: "+to+"\r\n\r\n")
}

// upgradeProtocol is a provider that changes the protocol, as docker does for exec.
func upgradeProtocol() protocol {
	p := streamProtocol()
	request := p.receive
	p.receive = func(c io.ReadWriter, much part) error {
		if _, err := http.ReadRequest(bufio.NewReaderSize(c, 16)); err != nil { // nothing comes behind it before the answer
			return err
		}
		if _, err := io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"); err != nil {
			return err
		}
		return request(c, much)
	}
	p.isRequest = func(read []byte) bool { return bytes.HasSuffix(read, []byte("\r\n\r\n")) }
	return p
}

func callUpgrade(ctx context.Context, c *cell) string {
	to, err := url.Parse(c.hold.GetBaseUrls()[c.id()] + "/exec")
	if err != nil {
		return err.Error()
	}
	return callThroughTunnel(ctx, http.StatusSwitchingProtocols, to.Host, "POST "+to.Path+" HTTP/1.1\r\nHost: "+to.Host+
		"\r\nIdempotency-Key: deploy-42\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 0\r\n\r\n")
}

// callThroughTunnel asks for a tunnel, and uses it if the response has the given status.
func callThroughTunnel(ctx context.Context, given int, proxy, connectRequest string) string {
	c, err := net.Dial("tcp", proxy)
	if err != nil {
		return describeError(ctx, err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, connectRequest); err != nil {
		return describeError(ctx, err)
	}
	in := bufio.NewReader(c)
	resp, err := http.ReadResponse(in, &http.Request{Method: http.MethodConnect})
	if err != nil {
		return describeError(ctx, err)
	}
	if resp.StatusCode != given {
		return describeResponse(resp)
	}
	return sendAndReadAll(ctx, c, in)
}

// describeResponse returns what a response tells a caller.
func describeResponse(resp *http.Response) string {
	said := fmt.Sprint(resp.StatusCode)
	if code := resp.Header.Get("Forgeyard-Refusal"); code != "" {
		said += " " + code
	}
	if resp.Header.Get("Idempotent-Replayed") != "" {
		said += " replayed"
	}
	return said
}

// describeError describes a call that ended with an error of its connection.
func describeError(ctx context.Context, err error) string {
	switch {
	case ctx.Err() != nil:
		return "(gone)"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "broken off"
	}
	return err.Error()
}
