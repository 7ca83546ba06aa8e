package device

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Talk connects to a board as the holder of an epoch, runs commands one after the
// other, and prints their answers. After console: it is the board's terminal, until
// in ends or the connection does.
func Talk(ctx context.Context, address, epoch string, commands []string, in io.Reader, out io.Writer) error {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("connect to the board: %w", err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	for _, text := range append([]string{"host:" + epoch}, commands...) {
		answer, err := sendCommand(c, text)
		if err != nil {
			return fmt.Errorf("%s: %w", strings.TrimSuffix(text, ":"), err)
		}
		if answer != "" {
			fmt.Fprintln(out, answer)
		}
		if text == "console:" {
			go func() {
				_, _ = io.Copy(c, in) // the other direction sees what went wrong
				_ = c.(*net.TCPConn).CloseWrite()
			}()
			_, err := io.Copy(out, c)
			return err
		}
	}
	return nil
}

// sendCommand sends a command and waits for its answer.
func sendCommand(c io.ReadWriter, text string) (string, error) {
	if err := sendText(c, "", text); err != nil {
		return "", err
	}
	var status [4]byte
	if _, err := io.ReadFull(c, status[:]); err != nil {
		return "", err
	}
	answer, err := receiveText(c)
	if err == nil && string(status[:]) != okay {
		err = fmt.Errorf("the board says: %s", answer)
	}
	return answer, err
}

// The states of an answer.
const (
	okay = "OKAY"
	fail = "FAIL"
)

// sendReply answers a text with what do makes of it.
func sendReply(w io.Writer, text string, do func(string) (string, error)) error {
	answer, err := do(text)
	if err != nil {
		return sendText(w, fail, err.Error())
	}
	return sendText(w, okay, answer)
}

func sendText(w io.Writer, status, text string) error {
	_, err := fmt.Fprintf(w, "%s%04x%s", status, len(text), text)
	return err
}

// receiveText reads a text with its length before it.
func receiveText(r io.Reader) (string, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return "", err
	}
	n, err := strconv.ParseUint(string(length[:]), 16, 16)
	if err != nil {
		return "", fmt.Errorf("length %q: must be four hexadecimal digits", length)
	}
	text := make([]byte, n)
	_, err = io.ReadFull(r, text)
	return string(text), err
}

// isEstablished asks the kernel whether neither end of a connection has ended it.
func isEstablished(c *conn) bool {
	const tcpEstablished = 1 // TCP_ESTABLISHED of the kernel's tcp_states.h
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	state := uint8(0)
	err = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			state = info.State
		}
	})
	return err == nil && state == tcpEstablished
}
