package devices_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// dayBoard has a console that echoes, and an outlet. Each line that it gets begins with the name of its user.
type dayBoard struct {
	t       *testing.T
	scope   string
	console net.Listener
	outlet  net.Listener

	mu       sync.Mutex
	user     string              // since the last reset
	commands map[string][]string // by user
}

func startDayBoard(t *testing.T, n int) *dayBoard {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { l.Close() })
		return l
	}
	b := &dayBoard{t: t, scope: fmt.Sprint("acme/device:board-", n), console: listen(), outlet: listen(), commands: map[string][]string{}}
	go b.serveConsole()
	go b.serveOutlet()
	return b
}

func (b *dayBoard) inventoryEntry() map[string]any {
	port := func(l net.Listener) string { return fmt.Sprint(l.Addr().(*net.TCPAddr).Port) }
	return map[string]any{"scope": b.scope, "labels": map[string]any{"model": "imx8", "console": port(b.console), "power": port(b.outlet)}}
}

func (b *dayBoard) serveConsole() {
	for {
		c, err := b.console.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			for lines := bufio.NewScanner(c); lines.Scan(); {
				b.noteUse(lines.Text())
				fmt.Fprintln(c, lines.Text())
			}
		}()
	}
}

// serveOutlet takes one connection at a time. The hook sends "reset", and waits for the end of the connection.
func (b *dayBoard) serveOutlet() {
	for {
		c, err := b.outlet.Accept()
		if err != nil {
			return
		}
		line, _ := bufio.NewReader(c).ReadString('\n') // the test finds what is missing
		if user, number, isCommand := strings.Cut(strings.TrimSpace(line), " "); isCommand {
			b.noteUse(user)
			b.noteCommand(user, number)
		} else if user == "reset" {
			b.reset()
		}
		_, _ = io.WriteString(c, "ok\n") // the caller may have left
		c.Close()
	}
}

func (b *dayBoard) noteUse(user string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	assert.Contains(b.t, []string{"", user}, b.user, "%s uses %s without a reset", user, b.scope)
	b.user = user
}

func (b *dayBoard) noteCommand(user, number string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.commands[user] = append(b.commands[user], number)
}

func (b *dayBoard) listCommands(user string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.commands[user]
}

func (b *dayBoard) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.user = ""
}
