package relay_test

import (
	"bufio"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// startEchoServer answers every line with its name and the line.
func startEchoServer(t *testing.T, name string) (addr string, heard chan string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { ln.Close() })
	heard = make(chan string, 16)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				lines := bufio.NewScanner(c)
				for lines.Scan() {
					heard <- lines.Text()
					fmt.Fprintf(c, "%s %s\n", name, lines.Text())
				}
			}()
		}
	}()
	return ln.Addr().String(), heard
}

func TestRelayMisbehavesOnlyAsTold(t *testing.T) {
	t.Parallel()
	one, heard := startEchoServer(t, "one")
	two, _ := startEchoServer(t, "two")
	r, err := relay.New(one)
	require.NoError(t, err)
	t.Cleanup(r.Close)
	dial := func() (net.Conn, *bufio.Reader) {
		c, err := net.Dial("tcp", r.Addr)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c, bufio.NewReader(c)
	}
	roundTrip := func(c net.Conn, in *bufio.Reader, text string) string {
		fmt.Fprintln(c, text)
		line, err := in.ReadString('\n')
		if err != nil {
			return err.Error()
		}
		return line
	}
	c, in := dial()
	require.Equal(t, "one a\n", roundTrip(c, in, "a"))
	require.Equal(t, "a", <-heard)

	r.Silence(relay.ToClient, true)
	fmt.Fprintln(c, "b")
	require.Equal(t, "b", <-heard, "one way only")
	require.NoError(t, c.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	_, err = in.Peek(1)
	require.Error(t, err)
	require.NoError(t, c.SetReadDeadline(time.Time{}))
	r.Heal()
	line, err := in.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "one b\n", line)

	r.LoseAnswer()
	require.Equal(t, "EOF", roundTrip(c, in, "c"))
	require.Equal(t, "c", <-heard, "it was done, and nobody learned it")
	require.Equal(t, 1, r.Lost())

	r.Target(two)
	c, in = dial()
	require.Equal(t, "two d\n", roundTrip(c, in, "d"))
	r.Cut()
	_, err = in.ReadByte()
	require.Error(t, err)

	spoiled := r.Spoiled()
	r.Refuse()
	c, in = dial()
	require.NotEqual(t, "two e\n", roundTrip(c, in, "e"))
	r.Heal()
	c, in = dial()
	require.Equal(t, "two f\n", roundTrip(c, in, "f"))
	require.Equal(t, spoiled+1, r.Spoiled())
}

// The second line is sent while the first one waits. It must not wait for the first one, and then again.
func TestDelay_DoesNotAddUp(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	const delay = 10 * time.Second // twice as long as a freeze of the machine
	addr, heard := startEchoServer(t, "one")
	r, err := relay.New(addr)
	require.NoError(t, err)
	t.Cleanup(r.Close)
	r.Delay(delay)
	c, err := net.Dial("tcp", r.Addr)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })

	fmt.Fprintln(c, "a")
	require.True(t, poll.Until(time.Minute, time.Millisecond, func() bool { return r.Spoiled() > 0 }))
	sent := time.Now()
	fmt.Fprintln(c, "b")
	require.Equal(t, "a", <-heard)
	require.Equal(t, "b", <-heard)
	require.GreaterOrEqual(t, time.Since(sent), delay)
	require.Less(t, time.Since(sent), 2*delay-delay/10)
}
