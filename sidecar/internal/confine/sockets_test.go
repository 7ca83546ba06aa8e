//go:build linux

package confine

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func newShortFolder(t *testing.T) string {
	dir, err := os.MkdirTemp("/tmp", "fy-sockets-")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func listenUnix(t *testing.T, path string) *net.UnixListener {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	require.NoError(t, l.SetDeadline(time.Now().Add(waitTimeout)))
	return l
}

func TestFindSockets_JoinsLinksAndSkipsThoseOfTheSidecar(t *testing.T) {
	t.Parallel()
	dir := newShortFolder(t)
	for _, name := range []string{"/a.sock", "/sidecar.sock", "/engine", "/hold"} {
		listenUnix(t, dir+name)
	}
	require.NoError(t, os.Symlink("a.sock", dir+"/link"))
	require.NoError(t, os.WriteFile(dir+"/file.sock", nil, 0o600))
	paths := newSocketPaths(control.Confined, []string{dir + "/*.sock", dir + "/link", dir + "/absent"}, dir+"/sidecar.sock",
		[]string{"DOCKER_HOST=unix://" + dir + "/hold", "FORGEYARD_ADDR_DOCKER=" + dir + "/hold", "CONTAINER_HOST=unix://" + dir + "/engine"})
	require.Contains(t, paths.usual, "/run/podman/podman.sock")
	paths.usual = paths.usual[:2] // the others are those of this machine
	require.Equal(t, map[string][]string{dir + "/a.sock": {dir + "/a.sock", dir + "/link"}, dir + "/engine": nil}, paths.findSockets())
	require.Equal(t, []string{"/", "/tmp", dir}, listFoldersAbove(paths.patterns))
}

// socketFixture is a Network without a namespace: the listener of the job has another path than the engine.
type socketFixture struct {
	*Network
	t               *testing.T
	log             chan string
	engine          *sidecartest.Engine
	inside, sidecar *net.UnixListener
}

func newSocketFixture(t *testing.T, isProvider bool) *socketFixture {
	return newSocketFixtureWith(t, isProvider, func(*Network) {})
}

// newSocketFixtureWith calls change before the network serves a connection.
func newSocketFixtureWith(t *testing.T, isProvider bool, change func(*Network)) *socketFixture {
	dir := newShortFolder(t)
	f := &socketFixture{t: t, log: make(chan string, 100), engine: sidecartest.StartEngine(t)}
	f.inside, f.sidecar = listenUnix(t, dir+"/inside"), listenUnix(t, dir+"/sidecar")
	var err error
	f.Network, err = newNetwork(Config{Socket: dir + "/sidecar", Clock: clock.System(), Say: func(format string, args ...any) { f.log <- fmt.Sprintf(format, args...) }})
	require.NoError(t, err)
	change(f.Network)
	unix.Close(f.plan.FD)
	t.Cleanup(f.Close)
	f.settleTimeout = waitTimeout
	f.sockets.paths.usual = []string{f.engine.Path}
	if isProvider {
		f.sockets.paths.patterns = []string{f.engine.Path}
	}
	listener, err := f.inside.File()
	require.NoError(t, err)
	require.NoError(t, f.sockets.addListener(f.sockets.addNewSockets()[0], listener))
	return f
}

func (f *socketFixture) dial() net.Conn {
	job, err := net.Dial("unix", f.inside.Addr().String())
	require.NoError(f.t, err)
	f.t.Cleanup(func() { job.Close() })
	require.NoError(f.t, job.SetDeadline(time.Now().Add(waitTimeout)))
	return job
}

// acceptStream plays the sidecar up to the request.
func (f *socketFixture) acceptStream() *jobnet.Stream {
	c, err := f.sidecar.AcceptUnix()
	require.NoError(f.t, err)
	f.t.Cleanup(func() { c.Close() })
	require.NoError(f.t, c.SetDeadline(time.Now().Add(waitTimeout)))
	_, err = http.ReadRequest(bufio.NewReader(c))
	require.NoError(f.t, err)
	_, err = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	require.NoError(f.t, err)
	run := &jobnet.Stream{UnixConn: c}
	var request jobnet.ConnectRequest
	require.NoError(f.t, run.Receive(&request))
	require.Equal(f.t, &jobnet.DialSocketRequest{Paths: []string{f.engine.Path}}, request.DialSocket)
	return run
}

func (f *socketFixture) takeJobSocket(run *jobnet.Stream) *os.File {
	require.NoError(f.t, run.Send(jobnet.ConnectResponse{Step: jobnet.Connected}))
	for {
		message, err := run.ReceiveRunMessage()
		require.NoError(f.t, err)
		if message.Socket != nil {
			f.t.Cleanup(func() { message.Socket.File.Close() })
			return message.Socket.File
		}
	}
}

func TestSocketCall_KillsTheContainersOfASidecarThatHasDied(t *testing.T) {
	t.Parallel()
	f := newSocketFixture(t, true)
	f.dial()
	run := f.acceptStream()
	f.takeJobSocket(run)
	for _, id := range []string{"followed", "restarted"} {
		f.engine.Create(id)
		f.engine.Start(id)
		require.NoError(t, run.Send(jobnet.ConnectResponse{Step: jobnet.ContainerBegins, Container: id}))
	}
	require.NoError(t, run.Send(jobnet.ConnectResponse{Step: jobnet.ContainerEnded, Container: "restarted"}))
	run.Close()
	f.sockets.close()
	f.relay.running.Wait()
	require.False(t, f.engine.IsRunning("followed"))
	require.True(t, f.engine.IsRunning("restarted"))
	require.Equal(t, "killed container followed, because the sidecar no longer follows it", <-f.log)
}

func TestSocketCall_OfAJobThatHasEndedReachesTheNextSidecar(t *testing.T) {
	t.Parallel()
	f := newSocketFixture(t, true)
	job := f.dial()
	_, err := io.WriteString(job, "last")
	require.NoError(t, err)
	job.Close()
	draining, drained := context.WithCancel(t.Context())
	go func() {
		defer drained()
		f.Drain(t.Context())
	}()
	f.acceptStream().Close()
	run := f.acceptStream()
	sent, err := io.ReadAll(f.takeJobSocket(run))
	require.NoError(t, err)
	require.Equal(t, "last", string(sent))
	require.NoError(t, draining.Err())
	require.NoError(t, run.Send(jobnet.ConnectResponse{Step: jobnet.Drained}))
	<-draining.Done()
	require.Contains(t, <-f.log, "The sidecar may be restarting")
	require.Empty(t, f.log)
}

func TestSocketCall_ReachesTheSidecarBeforeAnInnerRelease(t *testing.T) {
	t.Parallel()
	f := newSocketFixture(t, true)
	offers, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: newShortFolder(t) + "/control"})
	require.NoError(t, err)
	defer offers.Close()
	f.running.Go(func() { f.acceptLoop(offers, f.serveOffers) })
	inner, err := net.DialUnix("unixpacket", nil, offers.Addr().(*net.UnixAddr))
	require.NoError(t, err)
	defer inner.Close()

	f.dial().Close()
	flushed := make(chan error, 1)
	go func() {
		flushed <- control.Conn{UnixConn: inner}.Request(control.FlushSocketsRequest, nil)
	}()
	f.acceptStream().Close() // the pause before the next stream is time for an early response
	run := f.acceptStream()
	require.Empty(t, flushed)
	f.takeJobSocket(run)
	require.NoError(t, <-flushed)
}

func TestSocketCall_ToAnEngineThatIsNoProviderIsExplainedOnce(t *testing.T) {
	t.Parallel()
	f := newSocketFixture(t, false)
	for range 2 {
		job := f.dial()
		_, err := io.WriteString(job, "GET /containers/absent/json HTTP/1.0\r\n\r\n")
		require.NoError(t, err)
		response, err := io.ReadAll(job)
		require.NoError(t, err)
		require.Contains(t, string(response), "404")
	}
	require.Contains(t, <-f.log, "add `{name: docker, url: \"unix://"+f.engine.Path+"\"}`")
	require.Empty(t, f.log)
}

func TestCredentials_ConnectToAPathThatIsTooLongForAnAddress(t *testing.T) {
	t.Parallel()
	dir := newShortFolder(t)
	daemon := listenUnix(t, filepath.Join(dir, "daemon"))
	long := filepath.Join(dir, strings.Repeat("d", 120))
	require.NoError(t, os.Rename(daemon.Addr().String(), long))
	socket, err := readOwnCredentials().connectSocket(long)
	require.NoError(t, err)
	socket.Close()
}

func TestCredentials_ConnectWithTheRightsOfAnotherUser(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to connect as another user")
	const allowedGroup = 70100
	dir := newShortFolder(t)
	daemon := listenUnix(t, filepath.Join(dir, "daemon"))
	path := daemon.Addr().String()
	require.NoError(t, os.Chmod(dir, 0o755))
	require.NoError(t, os.Chmod(path, 0o660))
	require.NoError(t, os.Chown(path, 0, allowedGroup))

	user := credentials{uid: 70001, gid: 70002}
	for group := range 20 {
		user.groups = append(user.groups, 70010+group)
	}
	_, err := user.connectSocket(path)
	require.ErrorIs(t, err, unix.EACCES)

	user.groups = append(user.groups, allowedGroup)
	for _, caller := range []credentials{user, readOwnCredentials()} {
		socket, err := caller.connectSocket(path)
		require.NoError(t, err)
		accepted, err := daemon.AcceptUnix()
		require.NoError(t, err)
		seen, err := readPeerCredentials(accepted)
		require.NoError(t, err)
		require.True(t, caller.isSameAs(seen), "the daemon sees %v", seen)
		socket.Close()
		accepted.Close()
	}
}

func TestCopyRights_CopiesAnACL(t *testing.T) {
	t.Parallel()
	dir := newShortFolder(t)
	listenUnix(t, dir+"/daemon")
	listenUnix(t, dir+"/cover")
	// The entries user::rw-, user:4711:rw-, group::---, mask::rw- and other::---, as in linux/posix_acl_xattr.h.
	acl, err := hex.DecodeString("02000000" + "01000600ffffffff" + "0200060067120000" + "04000000ffffffff" + "10000600ffffffff" + "20000000ffffffff")
	require.NoError(t, err)
	const attribute = "system.posix_acl_access"
	err = unix.Setxattr(dir+"/daemon", attribute, acl, 0)
	if errors.Is(err, unix.EOPNOTSUPP) && os.Getenv("CI") == "" {
		t.Skip("/tmp has no ACLs")
	}
	require.NoError(t, err)

	require.NoError(t, copyRights(dir+"/daemon", dir+"/cover"))

	copied := make([]byte, len(acl))
	_, err = unix.Getxattr(dir+"/cover", attribute, copied)
	require.NoError(t, err)
	require.Equal(t, acl, copied)
}
