package main

import (
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// listenForDatagrams returns a file to which bash sends them, and a function that waits for the next one.
func listenForDatagrams(t *testing.T) (file string, receive func() string) {
	exectest.NeedNamespaces(t)
	c, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return fmt.Sprint("/dev/udp/127.0.0.1/", c.LocalAddr().(*net.UDPAddr).Port), func() string {
		require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
		text := make([]byte, 100)
		n, err := c.Read(text)
		require.NoError(t, err)
		return string(text[:n])
	}
}

func TestFence_PassesTheLastDatagramOfAJob(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		file, receive := listenForDatagrams(t)
		p := r.withEnter().startScript(sidecartest.Start(t, slow()), `exec $run `+prod+` bash -c "$1"`, `printf deployed >`+file)
		p.output()
		require.Empty(t, p.stderr())
		require.Equal(t, "deployed", receive())
	})
}

func TestFence_KeepsADatagramThroughARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	file, receive := listenForDatagrams(t)
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, "bash", "-c", awaitUSR1+`printf deployed >`+file+`; echo sent`)
	pid := p.hearPID()

	s.Stop()
	require.NoError(t, syscall.Kill(pid, syscall.SIGUSR1))
	require.Equal(t, "sent", p.hear(p.lines))
	awaitGone(t, pid)
	s.Run()

	require.Equal(t, "deployed", receive())
	p.output()
}

func TestFence_SendsTheDatagramsOfAnInnerRunBeforeItsRelease(t *testing.T) {
	t.Parallel()
	file, receive := listenForDatagrams(t)
	self, err := os.Executable()
	require.NoError(t, err)
	const count = 200
	// The run around it is killed, so it sends nothing later.
	inner := fmt.Sprintf(`for i in {1..%d}; do printf $i >%s; done`, count, file)
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, "bash", "-c", `"$0" run --scope acme/migration:inner -- bash -c "$1"; echo released; exec sleep 1000`, self, inner)
	require.Equal(t, "released", p.hear(p.lines))
	require.NoError(t, p.cmd.Process.Kill())

	for i := range count {
		require.Equal(t, fmt.Sprint(i+1), receive())
	}
}

func TestFence_DropsTheDatagramsThatALostInnerRunHasLeft(t *testing.T) {
	t.Parallel()
	file, receive := listenForDatagrams(t)
	self, err := os.Executable()
	require.NoError(t, err)
	inner := awaitUSR1 + `printf stale >` + file + `; echo sent; exec sleep 1000`
	outer := `(exec "$0" run --scope acme/migration:inner -- bash -c 'echo command $0; '"$1" $BASHPID); ` + awaitUSR1 + `printf later >` + file
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, "bash", "-c", outer, self, inner)
	innerRun := p.hearPID()
	innerScript := p.hearPID()

	stopProcess(t, p.cmd.Process.Pid)
	require.NoError(t, syscall.Kill(innerScript, syscall.SIGUSR1))
	require.Equal(t, "sent", p.hear(p.lines))
	require.NoError(t, syscall.Kill(innerRun, syscall.SIGKILL))
	released(t, s)
	require.NoError(t, syscall.Kill(p.hearPID(), syscall.SIGUSR1))
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGCONT))

	require.Equal(t, "later", receive())
	p.end()
	require.Contains(t, p.stderr(), "the job has lost a lease while that waited")
}

func TestFence_RefusesTheDatagramsOfHTTP3(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	p := startRun(t, sidecartest.Start(t, slow()).Socket, nil, "bash", "-c", `exec 3<>/dev/udp/127.0.0.1/443; printf x >&3; head -c 1 <&3 2>&1; true`)
	require.Contains(t, p.output(), "Connection refused")
	require.Contains(t, p.stderr(), "blocked a UDP packet to 127.0.0.1:443: that port stays closed")
}
