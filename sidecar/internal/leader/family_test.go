package leader_test

import (
	"bufio"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// inheritsConnection is set for a child whose descriptor 3 is the shared connection.
const inheritsConnection = "FORGEYARD_TEST_INHERITS"

// family is the part of a controller process that deals with its children.
type family struct {
	shared *os.File // nil: it has no shared connection yet
}

func newFamily() *family {
	if os.Getenv(inheritsConnection) == "" {
		return &family{}
	}
	return &family{shared: os.NewFile(3, "shared")}
}

func (f *family) handleRequest(r request) (resp response, isHandled bool) {
	var err error
	switch {
	case r.StartChild != "":
		resp.PID, err = f.startChild(r.StartChild)
	case r.AdoptOrphans:
		err = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	case r.Shared:
		resp, err = f.sendOnSharedConnection(r)
	default:
		return resp, false
	}
	if err != nil {
		resp.Body = err.Error()
	}
	return resp, true
}

// startChild gives the child pipes of its own, so that the test still reaches it when its parent has ended.
func (f *family) startChild(dir string) (pid int, _ error) {
	in, inErr := os.Open(filepath.Join(dir, "in"))
	out, outErr := os.OpenFile(filepath.Join(dir, "out"), os.O_WRONLY, 0)
	if err := errors.Join(inErr, outErr); err != nil {
		return 0, err
	}
	defer in.Close()
	defer out.Close()
	cmd := exec.Command(os.Args[0])
	cmd.Stdin, cmd.Stdout = in, out
	if f.shared != nil {
		cmd.Env, cmd.ExtraFiles = append(os.Environ(), inheritsConnection+"=1"), []*os.File{f.shared}
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	return cmd.Process.Pid, nil
}

func (f *family) sendOnSharedConnection(r request) (response, error) {
	req, err := http.NewRequest(r.Method, r.URL, nil)
	if err == nil && f.shared == nil {
		f.shared, err = dialAsFile(req.Host)
	}
	if err != nil {
		return response{}, err
	}
	conn, err := net.FileConn(f.shared)
	if err != nil {
		return response{}, err
	}
	defer conn.Close()
	if err := req.Write(conn); err != nil {
		return response{}, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return response{}, err
	}
	return toResponse(resp), nil
}

func dialAsFile(address string) (*os.File, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*net.TCPConn).File()
}

// startChild returns a process that c has started. It ends with the test, which closes its input.
func (c *controller) startChild() *controller {
	dir := c.t.TempDir()
	in, out := c.openPipe(filepath.Join(dir, "in")), c.openPipe(filepath.Join(dir, "out"))
	started := c.send(request{StartChild: dir})
	require.Positive(c.t, started.PID, started.Body)
	return &controller{fixture: c.fixture, identity: c.identity, pid: started.PID, in: in, out: bufio.NewReader(out)}
}

func (f *fixture) openPipe(path string) *os.File {
	require.NoError(f.t, unix.Mkfifo(path, 0o600))
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { pipe.Close() })
	require.NoError(f.t, pipe.SetDeadline(time.Now().Add(waitTimeout)))
	return pipe
}

// leaveOrphan lets c start a child and exit. It returns that child and the pid of its new parent.
func (c *controller) leaveOrphan() (orphan *controller, parent int) {
	orphan = c.startChild()
	require.NoError(c.t, c.in.(*os.File).Close())
	require.Eventually(c.t, func() bool {
		stat, err := observe.ReadStat(orphan.pid)
		parent = stat.Parent
		return err == nil && parent != c.pid
	}, waitTimeout, 5*time.Millisecond)
	return orphan, parent
}
