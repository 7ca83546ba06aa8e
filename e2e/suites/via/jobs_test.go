package via_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// startShop returns a provider that responds with the method and the fencing token of a request.
func startShop(t *testing.T) *httptest.Server {
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/old" {
			http.Redirect(w, r, "http://"+r.Host+"/new", http.StatusFound)
			return
		}
		_, _ = io.WriteString(w, r.Method+" "+r.URL.Path+" token="+r.Header.Get("Fencing-Token")+"\n")
	}))
	t.Cleanup(shop.Close)
	return shop
}

func TestVia_RunsAJobAsAnyRun(t *testing.T) {
	m := startTeam(t)
	if m == nil {
		return
	}
	shop := startShop(t)
	providers := []cluster.Provider{
		{Name: "shop", URL: shop.URL},
		{Name: "raw", URL: "tcp://" + shop.Listener.Addr().String()},
		{Name: "sink", URL: "tcp://10.77.1.2:9000"},
		{Name: "all", URL: "connect://*"},
		{Name: "daemon", URL: "unix://" + m.Dir + "/daemon.sock"},
	}
	l := m.addLaptop(t, cluster.SidecarConfig{Session: cluster.LongSession(), Providers: providers})
	elsewhere := l.listen("10.77.1.2:8080") // a tunnel may not lead to the gate itself
	go func() { _ = http.Serve(elsewhere, shop.Config.Handler) }()
	for _, test := range []struct {
		name string
		run  func(*laptop)
	}{
		{"addresses lead to the fence", testAddresses},
		{"an address without a secret is withheld", testWithheldAddresses},
		{"a slow log gets all output", testSlowLog},
		{"the death of the step's shell is a cancel", testCancelledStep},
		{"exit codes and ordinals", testResults},
		{"a cancelled command records no ordinal", testCancelledSuccess},
		{"identity comes from the job", testIdentity},
		{"a waiter leaves the queue", testWaiters},
		{"a signal to every process is a cancel", testTreeSignal},
		{"leftovers are ended", testLeftovers},
		{"unfinished work fails the run", testUnfinishedWork},
		{"a zombie does not keep the scope", testZombies},
		{"the command starts as in a shell", testCommandStart},
		{"the last data is delivered", testLastData},
		{"a newer run replaces the job", testSupersede},
		{"terminal", testTerminal},
		{"refusals", testRefusals},
	} {
		t.Run(test.name, func(t *testing.T) {
			own := *l
			own.t = t
			test.run(&own)
		})
	}
}

func (l *laptop) runShell(scope, script string, flags ...string) job {
	return l.startVia(append(flags, "--scope", scope, "--wait", "1m", "--", "sh", "-c", script)...)
}

func testAddresses(l *laptop) {
	const script = `
curl -sS -d x "$FORGEYARD_URL_SHOP/write" | sed "s/$FORGEYARD_EPOCH/EPOCH/"
curl -sSL "$FORGEYARD_URL_SHOP/old" | cut -d' ' -f1,2
curl -sS "http://$FORGEYARD_ADDR_RAW/raw"
env | grep -E '^(FORGEYARD_(ADDR_DAEMON|HOLD_KEY)|HTTPS_PROXY|no_proxy)='
curl -sS --noproxy "" --proxytunnel --proxy "$FORGEYARD_ADDR_HTTPS_PROXY" http://10.77.1.2:8080/tunnel
`
	log := l.runShell(checked+"addresses", script, "--open-ports").requireExit(0)
	require.Equal(l.t, "POST /write token=EPOCH\nGET /new\nGET /raw token=\nno_proxy=127.0.0.1\nGET /tunnel token=\n", log)

	unfenced := l.startHere([]string{"CI=true"}, l.Forgeyard(), "run", "--via", "gate", "--scope", checked+"addresses", "--", "true")
	require.Contains(l.t, unfenced.requireExit(0), "had a lock but no fence")
}

func testWithheldAddresses(l *laptop) {
	const script = `
curl -sS "$FORGEYARD_URL_SHOP/read" | cut -d' ' -f1,2
echo $FORGEYARD_ADDR_RAW $FORGEYARD_ADDR_HTTPS_PROXY
ss -Hltn src 127.0.0.1 | wc -l
`
	log := l.runShell(free+"withheld", script).requireExit(0)
	require.Equal(l.t, "GET /read\nneeds-flag--open-ports.invalid:1 needs-flag--open-ports.invalid:1\n1\n", log)
}

// testSlowLog has a reader that takes 512 bytes at a time, so the pipe is mostly full.
func testSlowLog(l *laptop) {
	const script = "forgeyard run --via gate --scope " + free + "log -- head -c 100000000 /dev/zero 2>&1 | dd bs=512 status=none | wc -c"
	require.Equal(l.t, "100000000\n", l.startHere(nil, "sh", "-c", script).requireExit(0))
}

// testCancelledStep signals only the shell of the step, as GitHub's runner does.
func testCancelledStep(l *laptop) {
	l.write("told.sh", `trap "echo >told; exit" TERM; echo >working; while :; do sleep 0.1; done`)
	const step = "forgeyard run --via gate --scope " + free + "step -- sh told.sh; true"
	shell := l.startHere([]string{"GITHUB_ACTIONS=true"}, "env", "--default-signal", "bash", "-c", step)
	l.awaitFile("working")

	shell.signal(syscall.SIGTERM)

	l.awaitFile("told")
}

func testResults(l *laptop) {
	const scope = checked + "results"
	l.runShell(scope, "true", "--ordinal", "7").requireExit(0)
	l.runShell(scope, "exit 3", "--ordinal", "9").requireExit(3)
	l.startOnOther("--scope", scope, "--ordinal", "8", "--", "true").requireExit(exitRefused)
	l.startOnOther("--scope", scope, "--ordinal", "7", "--", "true").requireExit(0) // still the highest success

	require.Contains(l.t, l.runShell(scope, "kill -KILL $$").requireExit(137), "SIGKILL ended the command")
	l.startOnOther("--scope", scope, "--", "true").requireExit(exitBlocked)
}

func testCancelledSuccess(l *laptop) {
	const scope = free + "cancelled"
	l.runShell(scope, "true", "--ordinal", "41").requireExit(0) // it may run again until a higher one succeeds
	j := l.runShell(scope, `trap "exit 0" TERM; echo >planning; while :; do sleep 0.1; done`, "--ordinal", "42")
	l.awaitFile("planning")

	j.signal(syscall.SIGTERM)

	require.Contains(l.t, j.requireExit(0), "no ordinal is recorded")
	l.startOnOther("--scope", scope, "--ordinal", "41", "--", "true").requireExit(0)
}

func testIdentity(l *laptop) {
	const scope, text = free + "identity", `$(touch injected) '"; é`
	env := []string{"FORGEYARD_LINK=https://ci.example.com/jobs/7"}
	j := l.startHere(env, l.Forgeyard(), "run", "--via", "gate", "--scope", scope, "--by", text, "--", "/bin/true")
	j.requireExit(0)

	history := l.MustRun("leases", "--scope", scope, "--ended", "--wide")
	require.Contains(l.t, history, fmt.Sprint("run:true-", j.PID()))
	require.Contains(l.t, history, "https://ci.example.com/jobs/7")
	require.Contains(l.t, history, text)
	require.Contains(l.t, history, "succeeded")
}

func testWaiters(l *laptop) {
	const scope = checked + "waiters"
	holder := l.startOnOther("--scope", scope, "--", "sh", "-c", "echo >held; until [ -e free ]; do sleep 0.1; done")
	l.awaitFile("held")
	for _, end := range []struct {
		strike   func(job)
		exitCode int
	}{
		{func(j job) { j.signal(syscall.SIGTERM) }, 130},
		{func(j job) { j.signal(syscall.SIGKILL) }, -1},
		{func(job) { l.signalAll(syscall.SIGKILL, sshClient) }, exitUnreachable},
	} {
		waiter := l.runShell(scope, "echo >started")
		l.await("the job waits", func() bool { return l.isWaiting(scope) })
		end.strike(waiter)
		waiter.requireExit(end.exitCode)
		l.await("the job has left", func() bool { return !l.isWaiting(scope) })
	}
	require.Empty(l.t, l.startVia("--scope", scope, "--skip-if-busy", "--busy-exit-code", "0", "--", "false").requireExit(0))

	l.write("free", "")
	holder.requireExit(0)
	l.runShell(scope, "true").requireExit(0)
	require.Empty(l.t, l.read("started"))
}

// testTreeSignal does what Jenkins does at an abort.
func testTreeSignal(l *laptop) {
	const scope = free + "tree"
	j := l.runShell(scope, `trap "exit 7" TERM; echo >tree; while :; do sleep 0.1; done`)
	l.awaitFile("tree")

	j.signal(syscall.SIGTERM)
	l.signalAll(syscall.SIGTERM, sshClient)
	l.signalAll(syscall.SIGTERM, watchdog)

	require.NotContains(l.t, j.requireExit(7), "was lost")
	l.startOnOther("--scope", scope, "--", "true").requireExit(0)
}

func testLeftovers(l *laptop) {
	log := l.runShell(checked+"leftovers", `(trap "" TERM; exec sleep 987) &`, "--kill-grace", "1s").requireExit(0)

	require.Contains(l.t, log, "left processes behind")
	require.Empty(l.t, l.listProcesses("sleep 987"))
	l.startOnOther("--scope", checked+"leftovers", "--", "true").requireExit(0)
}

func testUnfinishedWork(l *laptop) {
	const listens = `perl -MIO::Socket::IP -e '$s = IO::Socket::IP->new(Listen => 1, LocalHost => "0.0.0.0") or die; fork or sleep'`
	const connects = `bash -c 'exec 3<>/dev/tcp/${FORGEYARD_ADDR_RAW/://}; sleep 987 &'`
	l.runShell(free+"service", "true", "--ordinal", "41").requireExit(0) // it may run again until a higher one succeeds
	require.Contains(l.t, l.runShell(free+"service", listens, "--ordinal", "42").requireExit(1), "that service is down")
	l.startOnOther("--scope", free+"service", "--ordinal", "41", "--", "true").requireExit(0)
	require.Contains(l.t, l.runShell(free+"client", connects, "--open-ports").requireExit(1), "had an open connection through the sidecar")
}

func testZombies(l *laptop) {
	for _, script := range []string{
		"timeout 1 sleep 1 3< <(true) & sleep 0.2",
		"(sleep 0.1 & exec setsid sleep 987) >/dev/null 2>&1 & sleep 0.5",
	} {
		l.startVia("--scope", free+"zombies", "--kill-grace", "1s", "--", "bash", "-c", script).requireExit(0)
	}
	l.signalAll(syscall.SIGKILL, "sleep 987")
}

func testCommandStart(l *laptop) {
	l.write("plain", `trap 'echo "$FORGEYARD_LINEAGE" >&3; exit 0' USR1; echo >trapped; while :; do sleep 0.1; done 2>/dev/null`)
	const script = "exec forgeyard run --via gate --scope " + free + "start -- ./plain 3>&1"
	j := l.startHere([]string{"FORGEYARD_LINEAGE=pipeline-7"}, "sh", "-c", script)
	l.awaitFile("trapped")

	j.signal(syscall.SIGUSR1)

	require.Regexp(l.t, `^pipeline-7/\w+\n$`, j.requireExit(0))
}

// testLastData has a command that exits while the kernel still has most of its upload.
func testLastData(l *laptop) {
	const size = 3_000_000
	sink := l.listen("10.77.1.2:9000")
	received := make(chan int64, 1)
	go func() {
		if conn, err := sink.Accept(); err == nil {
			defer conn.Close()
			_, _ = io.WriteString(conn, "hello\n")
			count, _ := io.Copy(io.Discard, conn)
			received <- count
		}
	}()
	script := fmt.Sprintf("exec 5<>/dev/tcp/${FORGEYARD_ADDR_SINK/://}; read -u5 hello; head -c %d /dev/zero >&5", size)

	l.startVia("--open-ports", "--scope", checked+"upload", "--", "bash", "-c", script).requireExit(0)

	require.EqualValues(l.t, size, <-received)
}

func testSupersede(l *laptop) {
	const scope = free + "superseded"
	j := l.runShell(scope, "echo >old; exec sleep 600")
	l.awaitFile("old")

	l.queueNext(scope, "--mode", "cancel-previous").requireExit(0)

	require.Contains(l.t, j.requireExit(exitSuperseded), "superseded by")
}

// terminalScript is an interactive shell with a user who responds to a prompt, and then presses Ctrl-Z and Ctrl-C.
const terminalScript = `
import os, pty, signal
signal.signal(signal.SIGINT, signal.SIG_DFL)  # a test that runs in the background has it ignored
pid, terminal = pty.fork()
if pid == 0:
    os.execvp("bash", ["bash", "--norc", "-i"])
def type_after(text, keys):
    seen = b""
    while text not in seen:
        seen += os.read(terminal, 4096)
    print(seen.decode())
    os.write(terminal, keys)
type_after(b"", b"forgeyard run --via gate --scope %s --ordinal 5 -- python3 -u prompt.py; echo code=$?\n")
type_after(b"Apply?", b"yes\n")
type_after(b"got yes", b"\x1a")
type_after(b"cannot be suspended", b"\x03")
type_after(b"code=0", b"exit\n")
`

// promptScript asks a question, and exits with 0 at Ctrl-C. It is no shell script, because dash puts off a trap whose
// signal arrives just before its `read` blocks.
const promptScript = `
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
print("Apply?")
print("got", input())
signal.sigwait([signal.SIGINT])
`

func testTerminal(l *laptop) {
	const scope = free + "terminal"
	l.write("prompt.py", promptScript)

	l.startHere(nil, "python3", "-uc", fmt.Sprintf(terminalScript, scope)).requireExit(0)

	require.NotContains(l.t, l.MustRun("leases", "--scope", scope, "--ended"), "succeeded", "the command has hidden the cancel")
}

func testRefusals(l *laptop) {
	l.write("crlf", "#!/bin/sh\r\ntrue\r\n")
	for _, refusal := range []struct {
		line, says string
		exitCode   int
	}{
		{"--via gate --confine --scope S -- true", "only a sidecar on the machine of a command", exitUsage},
		{"--via gate --check true --scope S -- true", "--check: cannot be combined with --via", exitUsage},
		{"--via gate --status-file status --scope S -- true", "--status-file: cannot be combined", exitUsage},
		{"--open-ports --scope S -- true", "--open-ports: needs --via", exitUsage},
		{"--via gate --patient --scope S -- true", "--patient: needs --wait", exitUsage},
		{"--via gate --scope " + confined + "prod -- true", "only for confined jobs", exitRefused},
		{"--via gate --scope S -- forgeyard run --via gate --scope S -- true", "inside another run", exitUsage},
		{"--via gate --shared --if-kept --lineage p/api --scope S --scope " + free + "second -- true", "is not kept for p/api", exitRefused},
		{"--via gate --confine=false --scope S -- no-such-command", "start no-such-command: no such command", 127},
		{"--via gate --scope S -- ./crlf", `names the interpreter "/bin/sh\r"`, 127},
		{"--via nobody@gate --scope S -- true", "ssh cannot connect to nobody@gate", exitUnreachable},
	} {
		args := strings.Fields("run " + strings.ReplaceAll(refusal.line, " S ", " "+free+"refusals "))
		require.Contains(l.t, l.startHere(nil, l.Forgeyard(), args...).requireExit(refusal.exitCode), refusal.says)
	}

	log := l.startHere(nil, "sh", "-c", "echo touch shell | ssh gate sh").requireExit(exitUsage)
	require.Contains(l.t, log, "only `forgeyard run --via` can use this command")
}
