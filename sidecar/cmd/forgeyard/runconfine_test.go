package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// runner is who starts a confined job.
type runner struct {
	t    *testing.T
	by   []string // the words before the program
	self string
}

// eachRunner runs a test as root, as an ordinary user, and as root without the right to make a network
// namespace, as in a container.
func eachRunner(t *testing.T, test func(*testing.T, runner)) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	self = exectest.CopyForAll(t, self, 0o755)
	for name, by := range map[string][]string{
		"root": {"env"}, "user": {"setpriv", "--reuid=4711", "--regid=4711", "--groups=4712"}, "limited root": {"setpriv", "--bounding-set=-sys_admin"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, runner{t, by, self})
		})
	}
}

// withEnter returns a runner whose program has forgeyard-enter beside it.
func (r runner) withEnter() runner {
	r.self = exectest.CopyForAll(r.t, r.self, 0o755)
	installEnter(r.t, r.self)
	return r
}

// startScript runs a script of bash. "$run SCOPE ..." is `forgeyard run` there, and $1 is job.
func (r runner) startScript(s *sidecartest.Sidecar, script, job string) *program {
	openSocket(r.t, s)
	return startProgram(r.t, slices.Concat(r.by, []string{"env", "-C", "/", "FORGEYARD_SOCKET=" + s.Socket, "self=" + r.self, "run=" + r.self + " run --scope", "bash", "-c", script, "bash", job}))
}

// readConfinedLog returns the log without the line that a user with a further group gets, because forgeyard-enter is
// missing.
func (r runner) readConfinedLog(p *program) string {
	if !slices.Contains(r.by, "--groups=4712") {
		return p.stderr()
	}
	first, rest, _ := strings.Cut(p.stderr(), "\n")
	require.Contains(r.t, first, "cannot give files to the further groups of its user")
	return rest
}

// startConfined runs a script of bash under `forgeyard run --confine`.
func (r runner) startConfined(s *sidecartest.Sidecar, job string) *program {
	return r.startScript(s, `exec $run `+prod+` --confine bash -ec "$1"`, job)
}

func openSocket(t *testing.T, s *sidecartest.Sidecar) {
	exectest.Open(t, filepath.Dir(s.Socket), 0o755)
	require.NoError(t, os.Chmod(s.Socket, 0o666))
}

// output waits for the success of the program, and returns its standard output.
func (p *program) output() string {
	p.t.Helper()
	code, _ := p.end()
	require.Zero(p.t, code, p.stderr())
	var lines []string
	for line := range p.lines {
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// startWeb starts a server that responds with the path, and returns its address.
func startWeb(t *testing.T, network, address string) string {
	l, err := net.Listen(network, address)
	require.NoError(t, err)
	web := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, r.URL.Path) })}}
	web.Start()
	t.Cleanup(web.Close)
	return l.Addr().String()
}

// withWeb has the providers plans with a base URL, and web with an address for each hold.
func withWeb(t *testing.T, proxyListen string) sidecartest.Options {
	web := startWeb(t, "tcp", "127.0.0.1:0")
	opts := neverBlocked()
	opts.ProxyListen = proxyListen
	opts.Providers = []sidecar.ProviderConfig{{Name: "plans", URL: "http://" + startWeb(t, "tcp", "127.0.0.1:0")}, {Name: "web", URL: "tcp://" + web}}
	return opts
}

func TestConfineRelaysEachKindOfAddress(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		opts, other := withWeb(t, "[::1]:0"), startWeb(t, "tcp", "127.0.0.1:0")
		opts.Providers = append(opts.Providers, sidecar.ProviderConfig{Name: "other", URL: "connect://" + other, Networks: []string{"127.0.0.1/32"}})
		job := `curl -gsS $FORGEYARD_URL_PLANS/base $FORGEYARD_ADDR_WEB/first $FORGEYARD_2_ADDR_WEB/second
			curl -sS --noproxy '' -px $FORGEYARD_ADDR_HTTPS_PROXY ` + other + `/connect`
		want := "/base\n/first\n/second\n/connect"
		if r.by[len(r.by)-1] == "env" { // the sockets of holds are for the user of the sidecar
			opts.Providers = append(opts.Providers, sidecar.ProviderConfig{Name: "engine", URL: "unix://" + startWeb(t, "unix", filepath.Join(t.TempDir(), "s"))})
			job, want = job+`; curl -sS --unix-socket $FORGEYARD_ADDR_ENGINE localhost/socket`, want+"\n/socket"
		}
		p := r.startScript(sidecartest.Start(t, opts), `$run `+prod+` --scope acme/migration:shop --confine bash -ec "$1"`, job)
		require.Equal(t, want, p.output())
		require.Empty(t, r.readConfinedLog(p))
	})
}

func TestConfineCoversWhatIsNestedInIt(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		opts := withWeb(t, "127.0.0.1:0")
		opts.Confine = policy.ConfineRequired
		p := r.startConfined(sidecartest.Start(t, opts), `call='curl -sS $FORGEYARD_ADDR_WEB/$0'
			$run `+prod+` sh -c "$call" shared
			$run acme/migration:a sh -c "$call" nested
			$run acme/migration:b --confine sh -c "$call" confined
			$self effect --provider web --operation get sh -c "$call" effect
			$self once --operation acme/release.publish --subject shop --key 1 sh -c "$call" once
			eval "$($self acquire --scope acme/migration:c --for 1h)"
			$run acme/migration:c sh -c "$call" step
			$self release`)
		require.Equal(t, "/shared\n/nested\n/confined\n/effect\n/once\n/step", p.output())
	})
}

func TestConfineRelaysInheritedAddressesOfHoldsOnly(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		service := startWeb(t, "tcp", "127.0.0.1:0")
		s := sidecartest.Start(t, withWeb(t, "127.0.0.1:0"))
		for flag, r := range map[string]runner{"--lock-only": r, "": r.withEnter()} {
			p := r.startScript(s,
				`$run `+prod+` `+flag+` bash -c 'FORGEYARD_ADDR_OUTER=$FORGEYARD_ADDR_WEB FORGEYARD_URL_WRONG=http://`+service+` $run acme/migration:a --confine sh -c "$0"' "$1"`,
				`curl -s $FORGEYARD_ADDR_OUTER/outer; curl -s $FORGEYARD_URL_WRONG/wrong; echo $?`)
			require.Equal(t, "/outer\n7", p.output(), flag)
			require.Contains(t, p.stderr(), "nothing in the job has accepted a connection to "+strings.Replace(service, "127.0.0.1", "localhost", 1), flag)
		}
	})
}

func TestConfineKeepsTheProcessAsItIs(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		dir := t.TempDir()
		exectest.Open(t, dir, 0o755)
		file := filepath.Join(dir, "of-the-group")
		require.NoError(t, os.WriteFile(file, []byte("read\n"), 0o040))
		require.NoError(t, os.Chown(file, 4713, 4712))
		job := `id -u; id -g; cat ` + file + `; ls /proc/$$/fd; sed s/run-[0-9]*//g /proc/self/cgroup; [ $UID = 0 ] || grep -E '^Cap(Inh|Prm|Eff|Amb)' /proc/self/status; exit 3`
		s := sidecartest.Start(t, slow())
		plain := r.startScript(s, `$run `+prod+` --lock-only bash -c "$1"; echo $?`, job).output()
		require.Regexp(t, `(?s)\nread\n.*\n3$`, plain)
		require.Equal(t, plain, r.startScript(s, `$run `+prod+` --confine bash -c "$1"; echo $?`, job).output())
		fenced := r.withEnter().startScript(s, `$run `+prod+` bash -c "$1"; echo $?`, job)
		require.Equal(t, plain, fenced.output(), fenced.stderr())
	})
}

func TestConfineEndsTheCommandWhenTheRunIsKilled(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		r.by = append(exectest.HideCgroups(t), r.by...)
		p := r.startConfined(sidecartest.Start(t, slow()), `echo command $$; exec sleep 1000`)
		pid := p.hearPID()
		exectest.KillAtEnd(t, pid)
		require.NoError(t, p.cmd.Process.Kill())
		awaitGone(t, pid)
	})
}

// withConsole has the provider console, and returns where it listens.
func withConsole(t *testing.T) (*sidecartest.Sidecar, func() net.Conn) {
	return startWithConsole(t, neverBlocked())
}

func startWithConsole(t *testing.T, opts sidecartest.Options) (*sidecartest.Sidecar, func() net.Conn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	opts.Providers = []sidecar.ProviderConfig{{Name: "console", URL: "tcp://" + l.Addr().String()}}
	return sidecartest.Start(t, opts), func() net.Conn {
		require.NoError(t, l.SetDeadline(time.Now().Add(patience)))
		c, err := l.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
		return c
	}
}

const (
	openConsole = `exec 3<>/dev/tcp/${FORGEYARD_ADDR_CONSOLE/://}; `
	// awaitUSR1 prints the pid of the script, and continues after that signal.
	awaitUSR1 = `trap 'go=1' USR1; echo command $$; until [ "$go" ]; do sleep 0.05; done; `
)

// The provider reads nothing until the sender has ended, so a part of the data is in the relay then.
func TestConfineDeliversWhatTheJobSentLast(t *testing.T) {
	const send = `perl -MIO::Socket -MIO::Select -e '$c = IO::Socket::INET->new($ENV{FORGEYARD_ADDR_CONSOLE}); $c->blocking(0); $n += syswrite $c, "x" x 65536 while IO::Select->new($c)->can_write(0.3); print "$n\n"'`
	eachRunner(t, func(t *testing.T, r runner) {
		for _, job := range []string{
			send, `$run acme/migration:a ` + send,
			`eval "$($self acquire --scope acme/migration:b --for 1h)"; ` + send + `; $self release`,
		} {
			opts := neverBlocked()
			opts.SettleTimeout = patience // the provider reads nothing for a second
			s, accept := startWithConsole(t, opts)
			p := r.startConfined(s, job)
			console, sent := accept(), p.hear(p.lines)
			select {
			case <-s.Authority.Releases():
				require.FailNow(t, "the release has overtaken the data", job)
			case <-time.After(time.Second):
			}
			n, err := io.Copy(io.Discard, console)
			require.NoError(t, err, job)
			require.Equal(t, sent, fmt.Sprint(n), job)
			console.Close()
			p.output()
		}
	})
}

func TestConfineDeliversNothingAfterALoss(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		s, accept := withConsole(t)
		p := r.startConfined(s, openConsole+`read -r _ <&3; `+awaitUSR1+`echo late >&3; echo sent; sleep 1000`)
		console := accept()
		_, err := io.WriteString(console, "hello\n")
		require.NoError(t, err)
		pid := p.hearPID()
		stopProcess(t, p.cmd.Process.Pid)
		require.NoError(t, unix.Kill(pid, unix.SIGUSR1))
		require.Equal(t, "sent", p.hear(p.lines), "to the buffer of the relay")
		s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
		got, err := io.ReadAll(console)
		require.ErrorIs(t, err, unix.ECONNRESET)
		require.Empty(t, got)
		require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
	})
}

// stopProcess returns when all threads of a child have stopped.
func stopProcess(t *testing.T, pid int) {
	require.NoError(t, unix.Kill(pid, unix.SIGSTOP))
	err := error(unix.EINTR)
	for err == unix.EINTR {
		err = unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WSTOPPED, nil)
	}
	require.NoError(t, err)
}

func TestConfineOutlivesARestartOfTheSidecar(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		s := sidecartest.Start(t, withWeb(t, "127.0.0.1:0"))
		p := r.startConfined(s, `curl -sS $FORGEYARD_ADDR_WEB/before; `+awaitUSR1+`until curl -s $FORGEYARD_ADDR_WEB/after; do sleep 0.05; done
			$run `+prod+` sh -c 'curl -sS $FORGEYARD_ADDR_WEB/nested'`)
		require.Equal(t, "/before", p.hear(p.lines))
		pid := p.hearPID()
		s.Stop()
		s.Run()
		openSocket(t, s)
		require.NoError(t, unix.Kill(pid, unix.SIGUSR1))
		require.Equal(t, "/after\n/nested", p.output())
	})
}

func TestConfine_ConnectsWithoutDelayAfterARestartOfTheSidecar(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		web := startWeb(t, "tcp", "127.0.0.1:0")
		opts := neverBlocked()
		opts.Providers = []sidecar.ProviderConfig{{Name: "web", URL: "tcp://" + web}}
		s := sidecartest.Start(t, opts)
		p := r.startConfined(s, `for i in {1..5}; do curl -sS `+web+`/before >/dev/null; done; `+awaitUSR1+`curl -sS `+web+`/after`)
		pid := p.hearPID()
		s.Stop()
		s.Run()
		openSocket(t, s)
		require.NoError(t, unix.Kill(pid, unix.SIGUSR1))
		require.Equal(t, "/after", p.output())
		require.NotContains(t, p.stderr(), "has not reached the sidecar")
	})
}

func TestConfineRefusesALeaseAtAnotherSidecar(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		own, other := sidecartest.Start(t, sidecartest.Options{}), sidecartest.Start(t, sidecartest.Options{})
		openSocket(t, other)
		p := r.startConfined(own, `FORGEYARD_SOCKET=`+other.Socket+` $run acme/environment:other echo ran || echo $?`)
		require.Equal(t, "117", p.output())
		require.Contains(t, p.stderr(), "could not fence the job's connections")
	})
}
