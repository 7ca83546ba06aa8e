package deploy_test

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/guard"
)

// The recipe has the ALPN name of sidecars in it, so this test fails if that name changes.
func TestDeploymentPage_OneNameOnPort443(t *testing.T) {
	haproxy := fixture.FindProgram(t, "haproxy")
	if !ownnet.Enter(t) {
		return
	}
	const (
		operatorAddress = "address: authority.example.com:443"
		joinFlag        = "--ports 443,443"
	)
	page := poll.ReadText("../../../docs/operate/deploy.md")
	require.Contains(t, page, operatorAddress)
	require.Contains(t, page, joinFlag)
	recipe := poll.ReadText("../../../docs/examples/operate/haproxy.cfg")

	m := newOnePortMachine(t)
	m.startAuthority()
	proxy := startHAProxy(t, haproxy, m.dir, recipe)
	m.run("sed -i 's/^address:.*/" + operatorAddress + "/' kim.yaml")
	m.retry("forgeyard --config kim.yaml status", proxy)
	sidecar := m.joinRunner(joinFlag)

	job := m.command(`exec forgeyard run --scope acme/environment:prod --wait 1m -- \
		sh -ec 'echo started; read line; curl -fsS -X PUT "$FORGEYARD_URL_PLANS/prod"'`)
	resume, err := job.StdinPipe()
	require.NoError(t, err)
	output, err := job.StdoutPipe()
	require.NoError(t, err)
	job.Stderr = t.Output()
	require.NoError(t, job.Start())
	lines := bufio.NewScanner(output)
	require.True(t, lines.Scan(), sidecar.Tail())
	require.Regexp(t, `leases live +1\n`, m.run("forgeyard --config kim.yaml status"))

	require.NoError(t, proxy.Kill())
	m.retry("forgeyard sidecar status | grep 'not connected'", sidecar)
	startHAProxy(t, haproxy, m.dir, recipe)
	m.retry("forgeyard sidecar status | grep -w connected | grep -v 'not connected'", sidecar)

	fmt.Fprintln(resume)
	require.True(t, lines.Scan(), sidecar.Tail())
	require.Regexp(t, `^written with token \d+$`, lines.Text())
	require.NoError(t, job.Wait())
}

// onePortMachine is the machine of both the authority and a runner. The authority does not listen at the address
// of its name, so nothing can bypass HAProxy.
type onePortMachine struct {
	t   *testing.T
	bin string
	dir string
}

func newOnePortMachine(t *testing.T) onePortMachine {
	ownnet.CoverFolders(t, "etc")
	require.NoError(t, os.WriteFile("/etc/hosts", []byte("127.0.0.1 localhost\n127.0.0.2 authority.example.com\n"), 0o644))
	return onePortMachine{t: t, bin: fixture.Programs(t), dir: shortdir.NewForLogs(t)}
}

func (m onePortMachine) startAuthority() {
	m.run(`forgeyard-authority init --host authority.example.com --dir authority --data-dir data --user root
		sed -i 's/0\.0\.0\.0/127.0.0.1/' authority/authority.yaml
		forgeyard-authority add-user kim --role read --tenant acme -c authority/authority.yaml`)
	authority := startProgram(m.t, m.bin, m.dir, "forgeyard-authority", "serve", "-c", m.dir+"/authority/authority.yaml")
	retryUntilSuccess(m.t, func() error { return checkReady("127.0.0.1:7402") }, authority.Tail)
}

// joinRunner runs a join line with a further flag. It starts the sidecar itself, because there is no systemd.
func (m onePortMachine) joinRunner(flag string) *cluster.Process {
	plans := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "written with token", r.Header.Get(guard.HeaderToken))
	}))
	m.t.Cleanup(plans.Close)
	printed := m.run("forgeyard --config authority/operator.yaml token create --tenant acme --join-line")
	line, starts := strings.CutSuffix(printed, " --start\n")
	require.True(m.t, starts, printed)
	m.run(line + " " + flag + " --dir runner --node runner-1 --provider plans=" + plans.URL)
	sidecar := startProgram(m.t, m.bin, m.dir, "forgeyard-sidecar", "run", "-c", m.dir+"/runner/sidecar.yaml")
	m.retry("forgeyard sidecar status", sidecar)
	return sidecar
}

func (m onePortMachine) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-ec", script)
	cmd.Dir = m.dir
	cmd.Env = []string{"PATH=" + m.bin + ":" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + m.dir + "/runner/sidecar/sidecar.sock"}
	return cmd
}

func (m onePortMachine) run(script string) string {
	m.t.Helper()
	code, output := fixture.Run(m.command(script))
	require.Zero(m.t, code, "%s\n%s", script, output)
	return output
}

// retry runs a script until it succeeds. Otherwise it shows the log of the process that it has waited for.
func (m onePortMachine) retry(script string, awaited *cluster.Process) {
	m.t.Helper()
	retryUntilSuccess(m.t, func() error {
		if code, output := fixture.Run(m.command(script)); code != 0 {
			return fmt.Errorf("%s: exit code %d: %s", script, code, output)
		}
		return nil
	}, awaited.Tail)
}

func startHAProxy(t *testing.T, program, dir, config string) *cluster.Process {
	file := dir + "/haproxy.cfg"
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	return startProgram(t, filepath.Dir(program), dir, "haproxy", "-db", "-n", "200", "-f", file)
}
