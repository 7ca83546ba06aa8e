package localrpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
)

var (
	errOlderServer = errors.New("the server does not know the protocol")
	errNoResponse  = errors.New("the connection has ended without a response")
)

// pidHeader has the pid of the client, in its own namespace.
const pidHeader = "Forgeyard-Pid"

// http2Preface ends with empty settings (RFC 9113, 3.4).
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// upgradeRequest returns the first thing that a client sends.
func upgradeRequest() string {
	return "GET " + Path + " HTTP/1.1\r\n" +
		"Host: sidecar\r\n" +
		"Connection: Upgrade\r\n" +
		"Upgrade: " + protocol + "\r\n" +
		pidHeader + ": " + strconv.Itoa(os.Getpid()) + "\r\n\r\n"
}

// ClientPID returns the pid that the client of an upgrade request has in its own namespace, or 0 if it names none.
func ClientPID(r *http.Request) int {
	pid, _ := strconv.Atoi(r.Header.Get(pidHeader)) // 0 after an error
	return pid
}

// dialAndUpgrade returns a connection that carries frames, or errOlderServer.
//
// A server that speaks only HTTP/2 may close the connection without a response, and so does one that
// is killed. It counts as older only if it then responds to HTTP/2, and still not to the upgrade.
func (c *Client) dialAndUpgrade(ctx context.Context) (net.Conn, *bufio.Reader, error) {
	conn, in, err := c.dialAndSend(ctx, upgradeRequest(), readUpgradeResponse)
	if !errors.Is(err, errNoResponse) {
		return conn, in, err
	}
	if conn, _, err = c.dialAndSend(ctx, http2Preface, func(*bufio.Reader) error { return nil }); err != nil {
		return nil, nil, err
	}
	conn.Close()
	if conn, in, err = c.dialAndSend(ctx, upgradeRequest(), readUpgradeResponse); errors.Is(err, errNoResponse) {
		err = errOlderServer
	}
	return conn, in, err
}

// dialAndSend sends text on a new connection, and calls read when a response has begun.
func (c *Client) dialAndSend(ctx context.Context, text string, read func(*bufio.Reader) error) (net.Conn, *bufio.Reader, error) {
	conn, err := c.cfg.Dial(ctx)
	if err != nil {
		return nil, nil, err
	}
	inTime := context.AfterFunc(ctx, func() { conn.Close() })
	in := bufio.NewReaderSize(conn, readBuffer)
	if _, err = io.WriteString(conn, text); err == nil {
		_, err = in.Peek(1)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", errNoResponse, err)
	} else {
		err = read(in)
	}
	if !inTime() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, in, nil
}

// readUpgradeResponse reads the response to the upgrade. A server of gRPC alone begins with its
// settings instead.
func readUpgradeResponse(in *bufio.Reader) error {
	if first, _ := in.Peek(1); first[0] != 'H' { // dialAndSend has waited for this byte
		return errOlderServer
	}
	response, err := http.ReadResponse(in, nil)
	if err == nil && response.StatusCode != http.StatusSwitchingProtocols {
		return errOlderServer
	}
	return err
}
