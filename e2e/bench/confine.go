package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/accept"
	"github.com/forgeyard/concurrency/e2e/internal/loopssh"
	"github.com/forgeyard/concurrency/e2e/measure"
)

// confineStack is the authority of the product with one more sidecar, and the servers that its jobs reach.
type confineStack struct {
	*product
	sshd *sshServer
	echo *net.TCPAddr
}

func startConfining(ctx context.Context, l *lab) (*confineStack, error) {
	p, err := l.productWithoutSidecars()
	if err != nil {
		return nil, err
	}
	c := &confineStack{product: p}
	c.sshd, err = startSSHServer(ctx, l)
	if err != nil {
		return nil, err
	}
	c.echo, err = startEchoServer(l)
	if err != nil {
		return nil, err
	}
	target, _ := l.provider() // the product has started it
	return c, c.addSidecar(ctx, l, l.sidecarConfig("node-confine", target,
		cluster.Provider{Name: "ssh", URL: "tcp://" + c.sshd.address},
		cluster.Provider{Name: "echo", URL: "tcp://" + c.echo.String()},
		// No job connects to it. With a provider on another machine, each run also sets up its gateway.
		cluster.Provider{Name: "remote", URL: "tcp://deploy.invalid:22"},
	))
}

func startEchoServer(l *lab) (*net.TCPAddr, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l.atClose(func() { listener.Close() })
	go accept.Serve(listener, func(conn net.Conn) {
		io.Copy(conn, conn) // the client notices a failure
	})
	return listener.Addr().(*net.TCPAddr), nil
}

// job is what a turn knows about the job that it measures.
type job struct {
	*confineStack
	lab      *lab
	scope    string
	confined bool
}

// jobWork prepares a turn, with or without --confine.
type jobWork func(context.Context, job) (*work, error)

func (f jobWork) prepare(confined bool) func(context.Context, *lab, row) (*work, error) {
	return func(ctx context.Context, l *lab, r row) (*work, error) {
		c, err := l.confining()
		if err != nil {
			return nil, err
		}
		return f(ctx, job{confineStack: c, lab: l, scope: defaultScopes + l.lockName(r, 0), confined: confined})
	}
}

// runLine returns the command line of `forgeyard run`, without the command.
func (j job) runLine() []string {
	line := []string{filepath.Join(j.lab.bin, "forgeyard"), "run", "--socket", j.sidecars[0].Socket, "--scope", j.scope}
	if j.confined {
		return append(line, "--confine", "--")
	}
	return append(line, "--confine=false", "--") // the last release knows no --lock-only
}

func runTrue(_ context.Context, j job) (*work, error) {
	line := j.runLine()
	w := commandWork(j.meters(), line[0], line[1:]...)
	w.finish = func(ctx context.Context, _ int) error { return j.awaitNoHolds(ctx) }
	return w, nil
}

func openConnections(ctx context.Context, j job) (*work, error) {
	sh, w, err := j.startShell(ctx)
	if err != nil {
		return nil, err
	}
	// These are builtins of bash, so no process is started.
	exchange := fmt.Sprintf("{ echo ping >&3 && read -r -u 3; } 3<>/dev/tcp/%s/%d", j.echo.IP, j.echo.Port)
	w.do = timeOperation(func(context.Context, int) error { return sh.run(exchange) })
	return w, nil
}

// copyFile sends a file with scp. The warm-up sends an empty one.
func copyFile(size int64) jobWork {
	return func(ctx context.Context, j job) (*work, error) {
		sh, w, err := j.startShell(ctx)
		if err != nil {
			return nil, err
		}
		w.slow = true
		w.meters = append(w.meters, newProcessMeter("sshd", j.sshd.PID()))
		w.warm = func(context.Context, int) (time.Duration, error) { return j.timeCopy(sh, 0) }
		w.do = func(context.Context, int) (time.Duration, error) { return j.timeCopy(sh, size) }
		return w, nil
	}
}

// timeCopy fails unless the whole file arrives. The source is sparse, so that no disk is read.
func (j job) timeCopy(sh *shell, size int64) (time.Duration, error) {
	source, target := filepath.Join(j.lab.dir, "source"), filepath.Join(j.lab.dir, "copy")
	if err := errors.Join(os.WriteFile(source, nil, 0o600), os.Truncate(source, size)); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := sh.run(fmt.Sprintf("scp -F '%s' '%s' 'target:%s'", j.sshd.clientConfig, source, target)); err != nil {
		return 0, err
	}
	elapsed := time.Since(began)
	copied, err := os.Stat(target)
	if err != nil {
		return 0, err
	}
	if copied.Size() != size {
		return 0, fmt.Errorf("scp has copied %d of %d bytes", copied.Size(), size)
	}
	return elapsed, os.Remove(target)
}

// startShell starts a confined run around a shell, or a shell without Forgeyard. The work lacks its operation.
func (j job) startShell(ctx context.Context) (*shell, *work, error) {
	var wrapper []string
	if j.confined {
		wrapper = j.runLine()
	}
	sh, err := startShell(ctx, j.lab.dir, wrapper)
	if err != nil {
		return nil, nil, err
	}
	w := &work{meters: []meter{newProcessMeter("command", sh.pid)}}
	w.finish = func(ctx context.Context, _ int) error { return errors.Join(sh.close(), j.awaitNoHolds(ctx)) }
	if !j.confined {
		return sh, w, nil
	}
	run, sidecar := sh.cmd.Process.Pid, j.sidecars[0].PID()
	w.meters = append(w.meters, meter{name: "run", read: func() (time.Duration, error) { return measure.ProcessorTime(run) }})
	w.meters = append(w.meters, j.meters()...)
	sidecarName := "sidecar"
	err = measure.ResetPeakMemory(sidecar)
	if errors.Is(err, fs.ErrPermission) { // only root may, because the sidecar is not dumpable
		sidecarName, err = "sidecar since its start", nil
	}
	w.peaks = func() ([]peak, error) {
		ofSidecar, sidecarErr := sumPeakMemory(sidecar, 0)
		ofRun, runErr := sumPeakMemory(run, sh.pid)
		return []peak{{sidecarName, ofSidecar}, {"run and its supervisors", ofRun}}, errors.Join(sidecarErr, runErr)
	}
	return sh, w, err
}

// sumPeakMemory adds the peaks of a process and its descendants. It leaves out the tree below except.
func sumPeakMemory(pid, except int) (bytes float64, err error) {
	if pid == except {
		return 0, nil
	}
	own, err := measure.MemoryOf(pid)
	if err != nil {
		return 0, err
	}
	bytes = own.Peak
	for _, child := range measure.Children(pid) {
		ofChild, err := sumPeakMemory(child, except)
		if err != nil {
			return 0, err
		}
		bytes += ofChild
	}
	return bytes, nil
}

// sshServer is OpenSSH on the loopback.
type sshServer struct {
	*server
	clientConfig string // file for -F
}

func startSSHServer(ctx context.Context, l *lab) (*sshServer, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(address) // a listener has made it
	setUp := exec.CommandContext(ctx, "sh", "-ec", loopssh.SetUpScript, port)
	setUp.Dir = l.dir
	if out, err := setUp.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("set up OpenSSH: %w: %s", err, out)
	}
	serverConfig, clientConfig := filepath.Join(l.dir, "sshd_config"), filepath.Join(l.dir, "ssh_config")
	if os.Geteuid() == 0 { // as root, sshd needs this folder, which only its service makes
		if err := os.MkdirAll("/run/sshd", 0o755); err != nil {
			return nil, err
		}
	}
	program, err := exec.LookPath("sshd")
	if err != nil {
		program = "/usr/sbin/sshd" // Debian has this folder in the PATH of root only
	}
	l.noteVersion("OpenSSH", "ssh", "-V")
	s, err := l.startServer(ctx, address, program, "-D", "-e", "-f", serverConfig)
	return &sshServer{server: s, clientConfig: clientConfig}, err
}

// shell is a bash that runs the operations of a turn, so that they do not include the start of a job.
type shell struct {
	cmd    *exec.Cmd
	pid    int // of bash itself, also below a wrapper
	input  io.WriteCloser
	output *bufio.Reader
	log    string // file with its standard error
}

// startShell starts bash as the last argument of a wrapper, which may be empty. It ends with ctx.
func startShell(ctx context.Context, dir string, wrapper []string) (*shell, error) {
	log, err := os.CreateTemp(dir, "shell-*.log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	line := append(wrapper, "bash")
	s := &shell{cmd: exec.CommandContext(ctx, line[0], line[1:]...), log: log.Name()}
	s.cmd.Stderr = log
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	s.cmd.Cancel = func() error { return syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) }
	s.input, err = s.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := s.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	s.output = bufio.NewReader(output)
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	s.pid, err = s.readNumber("echo $$")
	return s, err
}

// run returns when a command has ended. It fails unless the exit code is 0.
func (s *shell) run(command string) error {
	code, err := s.readNumber("{ " + command + "; } </dev/null >&2; echo $?")
	if err == nil && code != 0 {
		return s.withLog(fmt.Errorf("%s: exit code %d", command, code))
	}
	return err
}

// readNumber runs a command that prints one number.
func (s *shell) readNumber(command string) (int, error) {
	if _, err := fmt.Fprintln(s.input, command); err != nil {
		return 0, s.withLog(err)
	}
	line, err := s.output.ReadString('\n')
	if err != nil {
		return 0, s.withLog(err)
	}
	return strconv.Atoi(strings.TrimSpace(line))
}

func (s *shell) close() error {
	if err := errors.Join(s.input.Close(), s.cmd.Wait()); err != nil {
		return s.withLog(err)
	}
	return nil
}

func (s *shell) withLog(err error) error {
	text, _ := os.ReadFile(s.log) // it only adds to an error
	return fmt.Errorf("%s: %w\n%s", s.cmd, err, text)
}

func forgeyardRun(_ context.Context, l *lab, r row) (*work, error) {
	p, err := l.productFor(r)
	if err != nil {
		return nil, err
	}
	w := commandWork(p.meters(), filepath.Join(l.bin, "forgeyard"), "run", "--confine=false", "--socket", p.sidecars[0].Socket, "--scope", defaultScopes+l.lockName(r, 0), "--")
	w.finish = func(ctx context.Context, _ int) error { return p.awaitNoHolds(ctx) }
	return w, nil
}

func etcdctlLock(_ context.Context, l *lab, r row) (*work, error) {
	e, err := l.etcdFor(r)
	if err != nil {
		return nil, err
	}
	return commandWork([]meter{newProcessMeter("etcd", e.PID())}, besideThisProgram("etcdctl"), "--endpoints", e.address, "lock", l.lockName(r, 0)), nil
}

// commandWork starts a program whose last argument is the command `true`. Its meter includes the
// processes that the program has waited for. The warm-up checks that the program runs its command.
func commandWork(meters []meter, program string, args ...string) *work {
	var used atomic.Int64
	run := func(ctx context.Context, want string, command ...string) error {
		cmd := exec.CommandContext(ctx, program, append(args[:len(args):len(args)], command...)...)
		out, err := cmd.CombinedOutput()
		if err != nil || string(out) != want {
			return fmt.Errorf("%s printed %q (error: %v)", cmd, out, err)
		}
		used.Add(int64(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()))
		return nil
	}
	own := meter{name: "command", read: func() (time.Duration, error) { return time.Duration(used.Load()), nil }}
	return &work{
		meters: append([]meter{own}, meters...),
		do:     timeOperation(func(ctx context.Context, _ int) error { return run(ctx, "", "true") }),
		warm:   timeOperation(func(ctx context.Context, _ int) error { return run(ctx, "held\n", "echo", "held") }),
	}
}
