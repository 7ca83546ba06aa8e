package packages_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

const (
	// nodeAddress exists only in the network namespace of a test.
	nodeAddress = "10.77.0.1"
	// clusterTimeout bounds every wait for what must happen in a cluster.
	clusterTimeout = 5 * time.Minute
)

// kubernetes is a real cluster of one node. It has the image of the packages as localhost/forgeyard:1,
// and localhost/job:1 with busybox, kube-controller-manager and the command forgeyard.
type kubernetes struct {
	*testing.T
	dir string // the working directory of scripts; it has a link to deploy/
	env []string
}

// needCluster skips a test outside the long form, and reports whether this process is to run it.
func needCluster(t *testing.T) bool {
	t.Helper()
	distDir(t)
	if os.Getenv("LONG") == "" || runtime.GOARCH != "amd64" {
		t.Skip("`make packages packages-test LONG=1` runs it, on amd64")
	}
	return rerunInNamespaces(t)
}

func startKubernetes(t *testing.T) kubernetes {
	t.Helper()
	repository, err := filepath.Abs("../../..")
	require.NoError(t, err)
	k := kubernetes{T: t, dir: shortdir.NewForLogs(t)}
	k.env = []string{
		"PATH=" + k.dir + "/job/bin:" + repository + "/bin/clients/bin:/usr/sbin:/sbin:" + os.Getenv("PATH"), "HOME=" + k.dir,
		"KUBECONFIG=" + k.dir + "/kubeconfig", "REPOSITORY=" + repository, "DIST=" + distDir(t), "NODE=" + nodeAddress,
	}
	k.runScript(`ln -s "$REPOSITORY/deploy" .
		ip link add uplink type veth peer unused
		ip address add "$NODE/24" dev uplink
		ip link set uplink up; ip link set unused up
		ip route add default dev uplink
		kubectl config set-cluster test --server "https://$NODE:6443" --insecure-skip-tls-verify
		kubectl config set-credentials test --token test
		kubectl config set-context test --cluster test --user test
		kubectl config use-context test`)
	k.buildImages()
	k.startScript(`exec unshare --mount --pid --uts --ipc --fork --kill-child --mount-proc "$REPOSITORY/e2e/suites/packages/testdata/cluster.sh" "$NODE" >cluster.log 2>&1`)
	k.retryScript(`test -e started && kubectl wait --for=condition=Ready node/one --timeout=0 && kubectl get serviceaccount/default configmap/kube-root-ca.crt`)
	return k
}

// buildImages leaves the programs of the packages in job/bin too.
func (k kubernetes) buildImages() {
	k.runScript(`mkdir -p images job/bin job/tmp job/etc
		cp "$DIST/forgeyard-image.tar" images/
		tar -xzf "$DIST/forgeyard-linux-amd64.tar.gz" -C job/bin forgeyard forgeyard-authority
		mkdir job/busybox; cp /bin/busybox job/busybox/
		for name in sh sleep wget cat killall; do ln -s busybox "job/busybox/$name"; done
		cp "$(command -v kube-controller-manager)" job/bin/
		cp --dereference --parents /lib64/ld-linux-x86-64.so.2 job # that program needs the loader, and no library
		tar -C job --exclude forgeyard-authority -cf layer.tar .
		cat >config.json <<-END
		{"os": "linux", "architecture": "amd64", "config": {"Env": ["PATH=/bin:/busybox"], "Cmd": ["sleep", "2147483647"]},
		 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -c -64)"]}}
		END
		echo '[{"Config": "config.json", "RepoTags": ["localhost/job:1"], "Layers": ["layer.tar"]}]' >manifest.json
		tar --remove-files -cf images/job.tar manifest.json config.json layer.tar`)
}

func (k kubernetes) buildCommand(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = k.dir
	cmd.Env = k.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// tryScript runs a script, and returns what it printed.
func (k kubernetes) tryScript(script string) (string, error) {
	ctx, cancel := context.WithTimeout(k.Context(), clusterTimeout+time.Minute)
	defer cancel()
	out, err := k.buildCommand(ctx, script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// runScript is tryScript for a script that must succeed.
func (k kubernetes) runScript(script string) string {
	k.Helper()
	out, err := k.tryScript(script)
	if err != nil {
		k.failWithEvents(script, out)
	}
	return out
}

// retryScript repeats a script until it succeeds.
func (k kubernetes) retryScript(script string) (out string) {
	k.Helper()
	if !poll.Until(clusterTimeout, time.Second, func() bool {
		var err error
		out, err = k.tryScript(script)
		return err == nil
	}) {
		k.failWithEvents(script, out)
	}
	return out
}

// startScript runs a script until the test ends, or stop is called.
func (k kubernetes) startScript(script string) (stop func()) {
	k.Helper()
	ctx, cancel := context.WithCancel(k.Context())
	cmd := k.buildCommand(ctx, script)
	require.NoError(k, cmd.Start())
	stop = func() {
		cancel()
		cmd.Wait()
	}
	k.Cleanup(stop)
	return stop
}

func (k kubernetes) failWithEvents(script, out string) {
	k.Helper()
	state, _ := k.tryScript(`set +e; tail -n 5 cluster.log; kubectl get pods -A; kubectl events -A --types Warning | tail -n 20
		kubectl get pods -A --no-headers | while read -r space name _; do kubectl -n "$space" logs "$name" --all-containers --prefix --tail 15; done`)
	k.Fatalf("%s\n%s\n\n%s", script, out, state)
}

// readCommands returns the shell blocks of a section of a page.
func readCommands(t *testing.T, page, heading string) (script string) {
	t.Helper()
	for _, block := range strings.Split(readSection(t, page, heading), "```sh\n")[1:] {
		commands, _, _ := strings.Cut(block, "```")
		script += commands
	}
	require.NotEmpty(t, script, heading)
	return script
}
