package pgtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"sort"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// Server is one running Postgres.
type Server struct {
	Dir  string // holds data/, the socket and the log
	Port int
	bin  string
	cred *syscall.Credential
	cmd  *exec.Cmd
	// reaped is closed when the postmaster is gone for good: as a zombie it would keep the
	// next one from starting.
	reaped chan struct{}
	log    *logBuffer
	env    []string
	port   io.Closer // keeps the port for this server
	// sweep is held open for as long as the server may run.
	sweep    io.Closer
	template *template
}

// logBuffer is written by a former server of the same directory while the next
// one starts.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write implements io.Writer.
func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns what was written so far.
func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// ErrMissing is what a machine without Postgres is told.
var ErrMissing = errors.New("pgtest: no Postgres server binaries found: run `make deps` (installs the package postgresql)")

// BinDir finds the server's binaries: pg_config, then Debian's layout.
func BinDir() (string, error) {
	var candidates []string
	if out, err := exec.Command("pg_config", "--bindir").Output(); err == nil {
		candidates = append(candidates, strings.TrimSpace(string(out)))
	}
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	sort.Sort(sort.Reverse(sort.StringSlice(debian)))
	for _, dir := range append(candidates, debian...) {
		if _, err := os.Stat(filepath.Join(dir, "initdb")); err == nil {
			return dir, nil
		}
	}
	return "", ErrMissing
}

// Options change how a server runs. The zero value is a primary as for
// production: fsync on.
type Options struct {
	Settings   map[string]string // of postgresql.conf
	Env        []string          // added to the server's environment, for example LD_PRELOAD
	Basebackup *Server           // start as a copy of this server, in recovery as its standby
}

// New makes and starts a server that the caller must Stop.
func New(ctx context.Context, opts Options) (*Server, error) {
	bin, err := BinDir()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "forgeyard-pg-")
	if err != nil {
		return nil, fmt.Errorf("pgtest: %w", err)
	}
	sweep, err := removeDirOnExit(dir)
	if err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	s := &Server{Dir: dir, bin: bin, log: &logBuffer{}, env: opts.Env, sweep: sweep, template: &template{}}
	if err := s.initDataDir(ctx, opts); err != nil {
		os.RemoveAll(dir)
		return nil, fmt.Errorf("pgtest: %w", err)
	}
	if err := s.Start(ctx); err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	return s, nil
}

func (s *Server) initDataDir(ctx context.Context, opts Options) error {
	if err := s.usePostgresUserIfRoot(); err != nil {
		return err
	}
	var err error
	if s.Port, s.port, err = freePort(); err != nil {
		return err
	}
	args := []string{"initdb", "-D", s.dataDir(), "-U", "postgres", "-A", "trust", "--no-sync", "-E", "UTF8", "--locale=C"}
	if p := opts.Basebackup; p != nil {
		args = []string{"pg_basebackup", "-D", s.dataDir(), "-h", p.Dir, "-p", strconv.Itoa(p.Port), "-U", "postgres", "-R", "-X", "stream", "-c", "fast", "--no-sync"}
	}
	if err := s.runPostgresCommand(ctx, args...); err != nil {
		return err
	}
	conf := fmt.Sprintf("\nport = %d\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = '%s'\nmax_connections = 200\nshared_buffers = 32MB\nlog_min_messages = warning\n", s.Port, s.Dir)
	if opts.Basebackup != nil {
		// A standby whose primary has died waits this long before it retries, and a promotion may have to
		// wait for that: by default 5 s.
		conf += "wal_retrieve_retry_interval = '50ms'\n"
	}
	for k, v := range opts.Settings {
		conf += fmt.Sprintf("%s = '%s'\n", k, v)
	}
	f, err := os.OpenFile(filepath.Join(s.dataDir(), "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(conf)
	return errors.Join(err, f.Close())
}

// freePort finds a port below the range that the kernel gives to outgoing
// connections: it must stay free while the server is being restarted. Package
// cluster takes its ports from above 24,000, so that a server never gets that
// of a process which was killed and comes back. Until kept is closed no other
// test process takes it: the UDP port of the same number is bound.
func freePort() (port int, kept io.Closer, err error) {
	for range 50 {
		address := fmt.Sprintf("127.0.0.1:%d", 15_000+rand.N(9_000))
		if kept, err = net.ListenPacket("udp", address); err != nil {
			continue
		}
		var ln net.Listener
		if ln, err = net.Listen("tcp", address); err == nil {
			return ln.Addr().(*net.TCPAddr).Port, kept, ln.Close()
		}
		kept.Close()
	}
	return 0, nil, fmt.Errorf("find a free port: %w", err)
}

// usePostgresUserIfRoot prepares to run as the user postgres when we are root.
func (s *Server) usePostgresUserIfRoot() error {
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		return fmt.Errorf("%w: no user postgres to drop root to", ErrMissing)
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	s.cred = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	return os.Chown(s.Dir, uid, gid)
}

func (s *Server) dataDir() string { return filepath.Join(s.Dir, "data") }

func (s *Server) newPostgresCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, args[0]), args[1:]...)
	cmd.Dir = s.Dir
	cmd.Env = append(os.Environ(), s.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.cred, Setpgid: true}
	return cmd
}

func (s *Server) runPostgresCommand(ctx context.Context, args ...string) error {
	if out, err := s.newPostgresCommand(ctx, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", args[0], err, out)
	}
	return nil
}

// Start starts the server and waits until it accepts connections.
func (s *Server) Start(ctx context.Context) error {
	started, reaped := make(chan error, 1), make(chan struct{})
	s.reaped = reaped
	go func() {
		defer close(reaped)
		// The kernel kills the server when this thread ends, which is when the
		// test process does: the thread is kept for the server alone.
		runtime.LockOSThread()
		cmd := s.newPostgresCommand(context.Background(), "postgres", "-D", s.dataDir())
		cmd.SysProcAttr.Pdeathsig = syscall.SIGQUIT
		cmd.Stdout, cmd.Stderr = io.Discard, s.log
		s.cmd = cmd
		err := cmd.Start()
		started <- err
		if err == nil {
			cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("pgtest: start: %w", err)
	}
	return s.awaitReady(ctx, s.URL("postgres"))
}

// awaitReady polls: a server has no other sign of being ready that works for
// standbys too. It is the one place of the harness that does.
func (s *Server) awaitReady(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		conn, err := pgx.Connect(ctx, url)
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("pgtest: server does not get ready: %w: %s", err, s.log)
		case <-tick.C:
		}
	}
}

// URL names a database of the server over loopback TCP.
func (s *Server) URL(database string) string {
	return fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%s?sslmode=disable", s.Port, database)
}

// Kill ends every process of the server at once, as kill -9 does.
func (s *Server) Kill() {
	select {
	case <-s.reaped: // its pid may be somebody else's by now
		return
	default:
	}
	syscall.Kill(s.cmd.Process.Pid, syscall.SIGSTOP) // it must not start another one meanwhile
	pids := s.listPIDs()
	signalAll(pids, syscall.SIGKILL)
	waitForExit(pids)
	<-s.reaped
}

// Signal sends a signal to every process of the server.
func (s *Server) Signal(sig syscall.Signal) { signalAll(s.listPIDs(), sig) }

// listPIDs are the postmaster and its children. They are in no common group:
// every child of a postmaster begins a session of its own.
func (s *Server) listPIDs() []int {
	pid := s.cmd.Process.Pid
	pids := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is well formed
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			continue // the thread ended
		}
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// signalAll reaches the postmaster first, so that it replaces nobody.
func signalAll(pids []int, sig syscall.Signal) {
	for _, pid := range pids {
		syscall.Kill(pid, sig)
	}
}

// waitForExit waits until none of the processes runs; one that nobody reaped is
// as good as gone.
func waitForExit(pids []int) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for _, pid := range pids {
		for isRunning(pid) {
			<-tick.C
		}
	}
}

func isRunning(pid int) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, state, _ := strings.Cut(string(text), ") ")
	return !strings.HasPrefix(state, "Z")
}

// Promote makes a standby a primary and waits until it is one.
func (s *Server) Promote(ctx context.Context) error {
	return s.runPostgresCommand(ctx, "pg_ctl", "promote", "-D", s.dataDir(), "-w")
}

// Stop ends the server and removes its files.
func (s *Server) Stop() {
	if s.cmd != nil && s.cmd.Process != nil {
		s.Kill()
	}
	os.RemoveAll(s.Dir)
	s.port.Close()
	s.sweep.Close()
}
