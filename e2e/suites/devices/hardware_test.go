package devices_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/accept"
)

// adbHeader begins each message of adb's transport.
type adbHeader struct {
	Command                            [4]byte
	Arg0, Arg1, Length, Check, Inverse uint32
}

// servePhone listens as a phone does for adb over TCP, and returns its port. Every shell command prints
// the serial number.
func servePhone(t *testing.T, serial string) int {
	t.Helper()
	return servePhoneAt(t, "127.0.0.1:0", serial)
}

func servePhoneAt(t *testing.T, address, serial string) int {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go accept.Serve(listener, func(conn net.Conn) { respondToADB(conn, serial) })
	return listener.Addr().(*net.TCPAddr).Port
}

func respondToADB(conn net.Conn, serial string) {
	for h := (adbHeader{}); binary.Read(conn, binary.LittleEndian, &h) == nil; {
		_, _ = io.CopyN(io.Discard, conn, int64(h.Length))
		switch string(h.Command[:]) {
		case "CNXN":
			sendADBMessage(conn, "CNXN", 0x01000000, 4096, "device::")
		case "OPEN":
			sendADBMessage(conn, "OKAY", 1, h.Arg0, "")
			sendADBMessage(conn, "WRTE", 1, h.Arg0, serial+"\n")
			sendADBMessage(conn, "CLSE", 1, h.Arg0, "")
		}
	}
}

// serveConsole returns the path of a serial line, at whose other end a board responds to each line with
// its serial number.
func serveConsole(t *testing.T, serial string) string {
	t.Helper()
	board, line := openPty(t)
	go func() {
		for in := bufio.NewScanner(board); in.Scan(); {
			fmt.Fprintln(board, serial)
		}
	}()
	return line.Name()
}

// openPty returns both ends of a serial line.
func openPty(t *testing.T) (board, line *os.File) {
	t.Helper()
	board, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	require.NoError(t, unix.IoctlSetPointerInt(int(board.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(board.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	line, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0) // the line stays up between two users
	require.NoError(t, err)
	t.Cleanup(func() { line.Close(); board.Close() })
	return board, line
}
