package devices_test

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

// askDevice prints the serial number of the label, of the phone behind adb, and of the board behind ser2net.
const askDevice = `
phone=$(TMPDIR=$HOME sh "$HOME/ui-tests.sh" </dev/null 2>/dev/null | tail -n 1)
exec 3<>"/dev/tcp/${FORGEYARD_ADDR_CONSOLE/://}"
echo >&3
read -r board <&3
exec 3>&-
echo "$FORGEYARD_LABEL_SERIAL $phone $board"`

func requireProgram(t *testing.T, name string) string {
	t.Helper()
	for _, path := range []string{name, "/usr/sbin/" + name} {
		if found, err := exec.LookPath(path); err == nil {
			return found
		}
	}
	require.NotEqual(t, "true", os.Getenv("CI"), "%s is missing: run `make deps`", name)
	t.Skipf("needs %s: `make deps` installs it", name)
	return ""
}

// startServer starts an outside program, and waits until it listens.
func (l *lab) startServer(port int, path string, args ...string) {
	l.t.Helper()
	cmd := exec.Command(path, args...)
	cmd.Env = []string{"HOME=" + l.Dir, "TMPDIR=" + l.Dir}
	require.NoError(l.t, cmd.Start())
	l.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	l.waitUntil(path+" listens", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		return err == nil && conn.Close() == nil
	})
}

// startPhoneLab has three phones with a serial console each, and two nodes that reach them.
func startPhoneLab(t *testing.T, ser2net string) (*lab, []*cluster.Sidecar) {
	out, err := exec.Command("ip", "address", "add", "127.0.0.2/8", "dev", "lo").CombinedOutput() // or ser2net resolves no address
	require.NoError(t, err, "%s", out)
	var devices []map[string]any
	var consoles strings.Builder
	for n := 1; n <= 3; n++ {
		serial := fmt.Sprint("P8-", n)
		devices = append(devices, phoneEntry(n, "adb_port", servePhone(t, serial), "console_port", 4000+n))
		fmt.Fprintf(&consoles, "connection: &board%d\n  accepter: tcp,127.0.0.1,%d\n  connector: serialdev,%s,115200n81,local\n  options: {kickolduser: true}\n", n, 4000+n, serveConsole(t, serial))
	}
	l := startLab(t, cluster.Serving{}, devices...)
	config := filepath.Join(l.Dir, "ser2net.yaml")
	require.NoError(t, os.WriteFile(config, []byte(consoles.String()), 0o600))
	l.startServer(4003, ser2net, "-n", "-u", "-c", config, "-P", filepath.Join(l.Dir, "ser2net.pid"))
	l.saveGuideScript("ui-tests.sh")
	providers := []cluster.Provider{
		{Name: "adb", URL: "tcp://127.0.0.1:{labels.adb_port}", Scopes: []string{"acme/device:*"}},
		{Name: "console", URL: "tcp://127.0.0.1:{labels.console_port}", Scopes: []string{"acme/device:*"}},
	}
	return l, []*cluster.Sidecar{
		l.startNode(cluster.SidecarConfig{Node: "lab-1", Providers: providers}), l.startNode(cluster.SidecarConfig{Node: "lab-2", Providers: providers}),
	}
}

func TestJobsShareThreePhonesThroughADBAndSer2net(t *testing.T) {
	t.Parallel()
	requireProgram(t, "adb")
	ser2net := requireProgram(t, "ser2net")
	if !ownnet.Enter(t) { // the consoles have fixed ports
		return
	}
	l, nodes := startPhoneLab(t, ser2net)
	reaches := func(j *job, n int) {
		t.Helper()
		require.Equal(t, fmt.Sprintf("P8-%d P8-%[1]d P8-%[1]d", n), j.nextLine())
	}

	var jobs []*job
	for i := range 9 {
		jobs = append(jobs, l.startJob(nodes[i%2], askDevice, "--any", "model=pixel8"))
		if i < 3 {
			reaches(jobs[i], i+1)
		} else {
			require.Contains(t, jobs[i].awaitQueued(), "no device with model=pixel8 is free")
		}
	}
	for i, j := range jobs {
		j.finish()
		if i+3 < len(jobs) {
			reaches(jobs[i+3], i%3+1)
		}
	}
	l.awaitStates("free free free")
	require.Len(t, l.readResets(), 9)
	t.Logf("9 jobs on 2 nodes got 3 phones in their order, each reached the phone and the console of its labels; resets: %v", l.readResets())

	var pairs errgroup.Group
	for _, node := range nodes {
		pairs.Go(func() error {
			for range 10 {
				cmd := l.JobCommand(node, "run", "--wait", "2m", "--any", "model=pixel8", "--any", "model=pixel8", "--", "sh", "-c", `test "$FORGEYARD_LABEL_SERIAL" != "${FORGEYARD_2_LABEL_SERIAL:?}"`)
				if out, err := cmd.CombinedOutput(); err != nil {
					return fmt.Errorf("%w: %s", err, out)
				}
			}
			return nil
		})
	}
	require.NoError(t, pairs.Wait())
	l.awaitStates("free free free")
	t.Log("2 nodes ran 10 jobs each that need 2 of the 3 phones, without a deadlock")

	require.NoError(t, os.WriteFile(filepath.Join(l.Dir, "broken-P8-2"), nil, 0o600))
	l.runForgeyard(nodes[0], 0, "run", "--any", "serial=P8-2", "--", "true")
	l.awaitStates("free quarantined free")
	served := map[string]int{}
	for i := range 4 {
		j := l.startJob(nodes[i%2], askDevice, "--any", "model=pixel8")
		served[j.nextLine()]++
		j.finish()
	}
	require.Equal(t, []string{"P8-1 P8-1 P8-1", "P8-3 P8-3 P8-3"}, slices.Sorted(maps.Keys(served)))
	l.awaitStates("free quarantined free")
	t.Logf("after a failed reset the other two served on: %v\n%s", served, l.MustRun("devices"))
	require.Contains(t, l.runForgeyard(nodes[0], 118, "run", "--any", "serial=P8-2", "--wait", "2m", "--", "true"), "acme/device:rack-2 is quarantined")
}

// readGuideBlock returns the bash block of the guide whose first comment begins with title.
func readGuideBlock(t *testing.T, title string) string {
	t.Helper()
	return readBlockOf(t, "devices.md", title)
}

func readBlockOf(t *testing.T, guide, title string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/" + guide)
	require.NoError(t, err)
	for _, block := range archtest.CodeBlocks(string(page), "bash") {
		if strings.HasPrefix(block, "# "+title) {
			return block
		}
	}
	require.FailNow(t, "the guide has no such block", title)
	return ""
}

func (l *lab) saveGuideScript(name string) {
	l.t.Helper()
	script, err := os.ReadFile("../../../docs/examples/adb/" + name)
	require.NoError(l.t, err)
	require.NoError(l.t, os.WriteFile(filepath.Join(l.Dir, name), script, 0o600))
}

// startGuideLab has two phones at the port of the guide. adb would take the first for an emulator.
func startGuideLab(t *testing.T) *lab {
	t.Helper()
	var devices []map[string]any
	for n := 1; n <= 2; n++ {
		host := fmt.Sprint("127.0.0.", n)
		servePhoneAt(t, host+":5555", fmt.Sprint("P8-", n))
		devices = append(devices, phoneEntry(n, "host", host))
	}
	l := startLab(t, cluster.Serving{}, devices...)
	l.saveGuideScript("ui-tests.sh")
	l.saveGuideScript("reset-device.sh")
	return l
}

// startGuideNode starts the sidecar in bin with the hook of the guide. The phone that the hook reaches is noted as reset.
func (l *lab) startGuideNode(bin string) *cluster.Sidecar {
	l.t.Helper()
	const hook = `cd "$0" && HOME=$0 TMPDIR=$0 sh reset-device.sh >"$FORGEYARD_LABEL_SERIAL" && tail -n 1 "$FORGEYARD_LABEL_SERIAL" >>resets`
	host := l.Clone(l.t)
	host.Bin = bin
	return host.StartSidecar(cluster.SidecarConfig{
		Node:      "lab-1",
		Session:   cluster.LongSession(),
		Providers: []cluster.Provider{{Name: "adb", URL: "tcp://{labels.host}:5555", Scopes: []string{"acme/device:*"}}},
		Cleaning:  []cluster.Cleaning{{Match: "acme/device:*", Timeout: waitTimeout, Command: []string{"/bin/sh", "-c", hook, l.Dir}}},
	})
}

// countADBServers counts the private servers that have their sockets below home.
func countADBServers(t *testing.T, home string) int {
	t.Helper()
	tables, err := filepath.Glob("/proc/[0-9]*/net/unix") // each job has a network of its own
	require.NoError(t, err)
	var paths []string
	socketOfJob := regexp.MustCompile(`(?m)` + regexp.QuoteMeta(home) + `/\S+/adb$`)
	for _, table := range tables {
		paths = append(paths, socketOfJob.FindAllString(poll.ReadText(table), -1)...)
	}
	slices.Sort(paths)
	return len(slices.Compact(paths))
}

// adbJob runs the script of the guide. For each line of its input, it then prints the serial numbers of all
// phones that its server has.
const adbJob = `
export TMPDIR=$HOME
{ . "$HOME/ui-tests.sh"; } </dev/null >"$HOME/job-$$" 2>&1
tail -n 1 "$HOME/job-$$"
while read -r order; do
  [ "$order" != die ] || kill -KILL $$
  for phone in $(adb devices </dev/null | grep -v '^List' | cut -f1); do
    adb -s "$phone" shell getprop ro.serialno </dev/null
  done | xargs
done`

func (j *job) sendLine(order string) {
	j.t.Helper()
	_, err := fmt.Fprintln(j.in, order)
	require.NoError(j.t, err)
}

func (j *job) listPhones() string {
	j.t.Helper()
	j.sendLine("list")
	return j.nextLine()
}

func TestTheADBRecipeShowsEachJobOnlyItsOwnPhone(t *testing.T) {
	t.Parallel()
	requireProgram(t, "adb")
	if !ownnet.Enter(t) {
		return
	}
	l := startGuideLab(t)
	node := l.startGuideNode(l.Bin)
	first, second := l.startJob(node, adbJob, "--any", "serial=P8-1"), l.startJob(node, adbJob, "--any", "serial=P8-2")
	require.Equal(t, "P8-1", first.nextLine())
	require.Equal(t, "P8-2", second.nextLine())
	require.Equal(t, "P8-1", first.listPhones())
	require.Equal(t, "P8-2", second.listPhones())
	require.Equal(t, 2, countADBServers(t, l.Dir))

	first.finish()
	l.awaitStates("free held")
	require.Equal(t, []string{"P8-1"}, l.readResets())
	require.Equal(t, "P8-2", second.listPhones(), "the hook has neither added its phone nor ended this server")
	require.Equal(t, 1, countADBServers(t, l.Dir))

	second.sendLine("die") // so that its trap does not run
	require.Error(t, second.cmd.Wait())
	l.awaitStates("free free")
	require.Equal(t, []string{"P8-1", "P8-2"}, l.readResets())
	require.Zero(t, countADBServers(t, l.Dir))
	_, err := net.Dial("tcp", "127.0.0.1:5037")
	require.Error(t, err, "nobody has started a shared server")
}
