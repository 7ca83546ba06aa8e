package devices_test

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// soakPhone speaks adb over TCP, and can leave the network. It keeps its files meanwhile.
type soakPhone struct {
	t       *testing.T
	serial  string
	address string

	mu       sync.Mutex
	listener net.Listener // nil while it is away
	conns    map[net.Conn]bool
	files    []string
	resets   int
	outages  []outage
}

// outage is a time in which a phone was away. to is zero until it is back.
type outage struct{ from, to time.Time }

func startSoakPhone(t *testing.T, serial, address string) *soakPhone {
	p := &soakPhone{t: t, serial: serial, address: address, conns: map[net.Conn]bool{}}
	require.NoError(t, p.goOnline())
	t.Cleanup(p.goOffline)
	return p
}

func (p *soakPhone) goOnline() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	listener, err := net.Listen("tcp", p.address)
	if err != nil {
		return err
	}
	p.listener = listener
	if len(p.outages) > 0 {
		p.outages[len(p.outages)-1].to = time.Now()
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serveConn(conn)
		}
	}()
	return nil
}

func (p *soakPhone) goOffline() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil {
		return
	}
	p.outages = append(p.outages, outage{from: time.Now()})
	p.listener.Close()
	p.listener = nil
	for conn := range p.conns {
		conn.Close()
	}
	clear(p.conns)
}

func (p *soakPhone) wasAwayBetween(from, to time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.outages, func(o outage) bool { return o.from.Before(to) && (o.to.IsZero() || o.to.After(from)) })
}

func (p *soakPhone) hasFile(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.files, name)
}

func (p *soakPhone) countResets() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resets
}

// admitConn reports whether the phone is still there.
func (p *soakPhone) admitConn(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns[conn] = true
	return p.listener != nil
}

func (p *soakPhone) serveConn(conn net.Conn) {
	defer conn.Close()
	if !p.admitConn(conn) {
		return
	}
	for h := (adbHeader{}); binary.Read(conn, binary.LittleEndian, &h) == nil; {
		data := make([]byte, h.Length)
		if _, err := io.ReadFull(conn, data); err != nil {
			return
		}
		switch string(h.Command[:]) {
		case "CNXN":
			sendADBMessage(conn, "CNXN", 0x01000000, 4096, "device::")
		case "OPEN":
			_, command, _ := strings.Cut(strings.TrimRight(string(data), "\x00"), ":")
			sendADBMessage(conn, "OKAY", 1, h.Arg0, "")
			sendADBMessage(conn, "WRTE", 1, h.Arg0, p.runCommand(command)+"\n")
			sendADBMessage(conn, "CLSE", 1, h.Arg0, "")
		}
	}
}

func sendADBMessage(conn net.Conn, command string, arg0, arg1 uint32, data string) {
	h := adbHeader{Command: [4]byte([]byte(command)), Arg0: arg0, Arg1: arg1, Length: uint32(len(data))}
	h.Inverse = ^binary.LittleEndian.Uint32([]byte(command))
	for _, b := range []byte(data) {
		h.Check += uint32(b)
	}
	_ = binary.Write(conn, binary.LittleEndian, h) // the next read fails too
	_, _ = io.WriteString(conn, data)
}

// runCommand fails the test itself, so that a job is checked even if it is killed a moment later.
func (p *soakPhone) runCommand(command string) (output string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	verb, file, _ := strings.Cut(command, " /data/local/tmp/")
	switch verb {
	case "getprop ro.serialno":
		return p.serial
	case "rm -rf":
		p.files = nil
		p.resets++
	case "touch":
		if len(p.files) > 0 {
			p.t.Errorf("%s finds the data of %v on %s", file, p.files, p.serial)
		}
		p.files = append(p.files, file)
	case "ls":
		return strings.Join(p.files, " ")
	default:
		p.t.Errorf("%s got the unknown command %q", p.serial, command)
	}
	return ""
}
