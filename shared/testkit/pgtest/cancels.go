package pgtest

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
)

// cancelRequestCode follows the length in the first message of a connection (PostgreSQL manual, "Message Formats").
const cancelRequestCode = 80877102

// CancelCounter relays connections without TLS to a server or a pooler, and counts the cancel requests among them.
type CancelCounter struct {
	Port int

	target string
	count  atomic.Int64
}

// CountCancels starts a CancelCounter in front of a port, for the length of the test.
func CountCancels(t testing.TB, port int) *CancelCounter {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	failOnError(t, err)
	t.Cleanup(func() { listener.Close() })
	c := &CancelCounter{Port: listener.Addr().(*net.TCPAddr).Port, target: fmt.Sprintf("127.0.0.1:%d", port)}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go c.relay(client)
		}
	}()
	return c
}

// Count returns the number of cancel requests so far.
func (c *CancelCounter) Count() int64 { return c.count.Load() }

func (c *CancelCounter) relay(client net.Conn) {
	defer client.Close()
	fromClient := bufio.NewReader(client)
	head, err := fromClient.Peek(8)
	if err != nil {
		return
	}
	if binary.BigEndian.Uint32(head[4:]) == cancelRequestCode {
		c.count.Add(1)
	}
	server, err := net.Dial("tcp", c.target)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, fromClient)
	}()
	_, _ = io.Copy(client, server)
}
