package forward_test

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestBothHalvesEndByThemselves(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	write(t, c, "flash ")
	d := <-conns
	require.Equal(t, "flash ", read(t, d, 6))
	write(t, c, "boot.img")
	require.NoError(t, c.CloseWrite())
	rest, err := io.ReadAll(d)
	require.NoError(t, err)
	require.Equal(t, "boot.img", string(rest))
	write(t, d, "done") // after the caller's end
	require.EqualValues(t, 1, b.gate.InFlight(b.hold.Term.Key))
	d.Close()
	answer, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Equal(t, "done", string(answer))
	e := b.only()
	require.Equal(t, effect.Succeeded, e.State, e.Reason)
	require.Equal(t, "connect", e.Operation)
	require.EqualValues(t, 42, e.Epoch)
}

// TestI4_TheIntentIsDurableBeforeTheDial, and the gate is looked at again
// after the fsync.
func TestI4_TheIntentIsDurableBeforeTheDial(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	writing, written := make(chan struct{}, 1), make(chan struct{})
	b := setup(t, url, func(commit func() error) error {
		writing <- struct{}{}
		<-written
		return commit()
	})
	c := b.dial()
	<-writing
	require.Empty(t, conns)
	b.publish(func(x *ownership.Term) { x.State, x.Reason = ownership.Uncertain, ownership.AuthorityUnreachable })
	close(written)
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	e := b.only()
	require.Equal(t, effect.Failed, e.State)
	require.Equal(t, "not-sent: uncertain", e.Reason)
	require.Empty(t, conns)
}

func TestAConnectionIsRefusedWhileNotOwned(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	address := b.address()
	b.publish(func(x *ownership.Term) { x.State, x.Reason = ownership.Releasing, ownership.ReleasedByCaller })
	b.turnedAway(address)
	e := b.only()
	require.True(t, e.Refused)
	require.Equal(t, "no-hold", e.Reason)
	b.lose()
	_, err := net.Dial("tcp", address)
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "nobody listens after the loss")
	require.Empty(t, b.forward.Addresses(b.hold.Term.Key))
	require.Empty(t, conns)
}

func TestADeviceThatRefusesIsNoEffect(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	b := setup(t, "tcp://"+l.Addr().String(), nil)
	b.turnedAway(b.address())
	e := b.only()
	require.Equal(t, effect.Failed, e.State)
	require.Contains(t, e.Reason, "connection refused")
}

// TestADeviceThatBreaksOffIsUnknown, and the caller sees no clean end.
func TestADeviceThatBreaksOffIsUnknown(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	write(t, c, "flash")
	d := <-conns
	read(t, d, 5)
	require.NoError(t, d.SetLinger(0))
	require.NoError(t, d.Close())
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.Equal(t, effect.Unknown, b.only().State)
}

// TestADeviceThatEndsItsHalfFirstGetsTheRest: it reads on, slowly; the
// connection is in flight until its kernel has everything.
func TestADeviceThatEndsItsHalfFirstGetsTheRest(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	d := <-conns
	require.NoError(t, d.CloseWrite())
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	image := strings.Repeat("x", 8<<20)
	go func() {
		_, _ = io.WriteString(c, image) // what arrives is counted below
		c.Close()
	}()
	read(t, d, 1)
	require.EqualValues(t, 1, b.gate.InFlight(b.hold.Term.Key))
	rest, err := io.Copy(io.Discard, d)
	require.NoError(t, err)
	require.EqualValues(t, len(image)-1, rest)
	require.Equal(t, effect.Succeeded, b.only().State)
}

// TestOnlyTheHoldersUserConnects: a port of this machine is open to everybody
// on it.
func TestOnlyTheHoldersUserConnects(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	url, conns := device(t)
	b := setup(t, url, nil)
	const nobody = 65534
	b.hold.Term.UID++ // whoever runs this test is not the holder, unless he is root
	b.publish(func(*ownership.Term) {})
	host, port, err := net.SplitHostPort(b.address())
	require.NoError(t, err)
	intruder := exec.Command("/bin/bash", "-c", `exec 3<>"/dev/tcp/$0/$1" && echo rm >&3; cat <&3`, host, port)
	if os.Getuid() == 0 {
		intruder.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	out, _ := intruder.CombinedOutput() // its end is a broken connection
	require.Contains(t, string(out), "reset")
	e := b.only()
	require.True(t, e.Refused)
	require.Equal(t, "route-denied", e.Reason)
	require.Empty(t, conns)
}

// TestAddressesOutliveARestart: the holder's environment names them.
func TestAddressesOutliveARestart(t *testing.T) {
	t.Parallel()
	for _, network := range []string{"tcp", "unix"} {
		t.Run(network, func(t *testing.T) {
			t.Parallel()
			url, conns := device(t)
			if network == "unix" {
				url, conns = socket(t)
			}
			b := setup(t, url, nil)
			before := b.address()
			b.stop()
			_, err := net.Dial(network, before)
			require.Error(t, err)
			b.start(forward.Provider{Name: "console", URL: url})
			var c net.Conn
			require.Eventually(t, func() bool { c, err = net.Dial(network, before); return err == nil }, patience, time.Millisecond, "nobody asked for it again")
			write(t, c, "ok")
			d := <-conns
			require.Equal(t, "ok", read(t, d, 2))
			require.NoError(t, c.Close())
			_, err = io.ReadAll(d) // the sidecar must see the caller's end first
			require.NoError(t, err)
			require.NoError(t, d.Close())
			require.Equal(t, effect.Succeeded, b.only().State)
		})
	}
}

// socket is a device behind a unix socket.
func socket(t *testing.T) (string, <-chan *net.TCPConn) {
	t.Helper()
	tcp, conns := device(t)
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		d, err := net.Dial("tcp", strings.TrimPrefix(tcp, "tcp://"))
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(d, c); _ = d.(*net.TCPConn).CloseWrite() }() // the test sees what arrives
		_, _ = io.Copy(c, d)
		c.Close()
	}()
	return "unix://" + path, conns
}

func TestProvidersAreChecked(t *testing.T) {
	t.Parallel()
	patterns := func(texts ...string) (out []scope.Pattern) {
		for _, text := range texts {
			p, err := scope.ParsePattern(text)
			require.NoError(t, err)
			out = append(out, p)
		}
		return out
	}
	for _, c := range []struct {
		url     string
		scopes  []scope.Pattern
		problem string
	}{
		{"tcp://db:5432", nil, ""},
		{"tcp://[::1]:5432", patterns("acme/*"), ""},
		{"unix:///run/docker.sock", nil, ""},
		{"tcp://{name}.lab:5555", patterns("acme/device:pixel-*", "acme/device:nexus-*"), ""},
		{"tcp://lab:{name}", patterns("acme/device:*"), ""},
		{"tcp://{labels.host}:{labels.port}", patterns("acme/device:*"), ""},
		{"tcp://lab:{labels.port}", nil, "must say which scopes {labels.port}"},
		{"tcp://db", nil, "must read tcp://host:port"},
		{"tcp://:5432", nil, "must read tcp://host:port"},
		{"tcp://db:http", nil, "must read tcp://host:port"},
		{"udp://db:5432", nil, "must read tcp://host:port"},
		{"unix://run/docker.sock", nil, "must read unix:///path"},
		{"unix:///dev/../etc", nil, "must read unix:///path"},
		{"tcp://{name}.lab:5555", nil, "must say which scopes"},
		{"tcp://{name}.lab:5555", patterns("acme/*"), "tenant/kind: in full"},
		{"tcp://{name}.lab:5555", patterns("acme/device:*", "other/device:*"), "tenant/kind: in full"},
	} {
		err := forward.Provider{Name: "p", URL: c.url, Scopes: c.scopes}.Validate()
		if c.problem == "" {
			require.NoError(t, err, c.url)
			continue
		}
		require.ErrorContains(t, err, c.problem, c.url)
	}
}
