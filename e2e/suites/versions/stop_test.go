package versions_test

import (
	"bufio"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

func TestStop_LetsTheJobsOfOldAndNewClientsWaitForTheNextProcess(t *testing.T) {
	t.Parallel()
	python := findPython(t)
	from := previousRelease(t)
	old, new := buildVersions(t, from)
	dir := shortdir.NewForLogs(t)
	oldModule, err := released.RunGit(t.Context(), root, "show", from.commit+":sidecar/client/python/forgeyard.py")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "forgeyard.py"), []byte(oldModule), 0o600))
	provider, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer provider.Close()
	shell := cluster.Provider{Name: "shell", URL: "tcp://" + provider.Addr().String()}
	config := cluster.SidecarConfig{Node: "new", Session: cluster.LongSession(), Providers: []cluster.Provider{shell}}
	node := new.newStack(t, dir, startDev(t, new, dir)).StartSidecar(config)
	awaitLog := func(text string, count int) {
		require.Eventually(t, func() bool {
			log, err := os.ReadFile(node.Log)
			return err == nil && strings.Count(string(log), text) >= count
		}, time.Minute, 20*time.Millisecond, text)
	}
	var jobs []*cluster.Process
	startJob := func(name, path string, args ...string) {
		job, err := cluster.Start(cluster.Command{Name: name, Path: path, Args: args, Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { _ = job.Kill() })
		jobs = append(jobs, job)
	}
	startPython := func(name, folder string) {
		const program = "import sys; sys.path.insert(0, sys.argv[1]); import forgeyard\nwith forgeyard.hold(sys.argv[2], socket_path=sys.argv[3]): pass"
		startJob(name, python, "-B", "-c", program, folder, "acme/environment:"+name, node.Socket)
	}
	newModule, err := filepath.Abs(root + "/sidecar/client/python")
	require.NoError(t, err)

	closeConnection := openConnection(t, new, node, provider)
	require.NoError(t, node.Signal(syscall.SIGTERM))
	awaitLog("serves until nothing is in flight", 1)
	startJob("old-run", old.forgeyard(), "run", "--socket", node.Socket, "--scope", "acme/environment:old-run", "--", "true")
	startPython("old-python", dir)
	startPython("new-python", newModule)
	awaitLog("a new job waits for the next process", len(jobs))
	closeConnection()
	<-node.Gone()
	startPython("between", newModule)
	require.NoError(t, node.Restart(t.Context()))
	for _, job := range jobs {
		<-job.Gone()
		require.NoError(t, job.Err(), job.Tail())
	}
}

// openConnection keeps a sidecar busy with a connection of a run, until closeConnection.
func openConnection(t *testing.T, v version, node *cluster.Sidecar, provider net.Listener) (closeConnection func()) {
	run := exec.Command(v.forgeyard(), "run", "--socket", node.Socket, "--scope", "acme/environment:prod", "--wait", "1m",
		"--", "sh", "-c", "echo $FORGEYARD_ADDR_SHELL; cat")
	input, err := run.StdinPipe()
	require.NoError(t, err)
	output, err := run.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, run.Start())
	t.Cleanup(func() {
		_ = input.Close()
		_ = run.Process.Kill()
		_ = run.Wait()
	})
	address, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(t, err)
	caller, err := net.Dial("tcp", strings.TrimSpace(address))
	require.NoError(t, err)
	served, err := provider.Accept()
	require.NoError(t, err)
	return func() {
		caller.Close()
		served.Close()
	}
}
