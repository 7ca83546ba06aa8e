package failover_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// acquireScript holds its scope as the GitHub Action does. It writes directly, and in steps.
var acquireScript = `
variables=$(forgeyard acquire --with-key --scope "acme/environment:$0" --wait 3m --for 1h)
eval "$variables"
` + repeatStep(writeOnce+`; n=$((n + 1)); forgeyard run --scope "acme/environment:$0" -- sh -ec "$2" "$0"`) + `
forgeyard release --succeeded`

// pythonSteps is repeatStep for Python.
const pythonSteps = `
import os, pathlib, sys, time

name, stop_file = sys.argv[1:3]

def steps():
    n = 0
    while not os.path.exists(stop_file):
        n += 1
        yield str(n).encode()
        time.sleep(1)
    pathlib.Path(stop_file + "." + name).write_text(str(n))
`

const pythonScript = pythonSteps + `
import urllib.request
import forgeyard

direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
with forgeyard.hold("acme/environment:" + name, wait=180, grace=sys.argv[3] == "true") as held:
    for n in steps():
        direct.open(urllib.request.Request(held.base_urls["plans"] + "/plans/" + name, data=n, method="PUT")).close()
`

// podScript is the job beside a sidecar of its own. It writes once, and ends when a file exists.
const podScript = `
forgeyard sidecar status --wait 3m
exec forgeyard run --scope "acme/environment:$0" --wait 3m -- sh -ec "$2"'; until [ -e "$1" ]; do sleep 0.1; done' "$0" "$1"`

func (f *fleet) jobEnv(socket string) []string {
	return []string{"PATH=" + f.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + socket}
}

func (f *fleet) acquireCommand(on *cluster.Sidecar, name, stopFile string) cluster.Command {
	return cluster.Command{
		Name: name,
		Path: "sh",
		Dir:  f.Dir,
		Env:  f.jobEnv(on.Socket),
		Args: []string{"-ec", acquireScript, name, stopFile, writeOnce},
	}
}

func (f *fleet) pythonCommand(on *cluster.Sidecar, name, stopFile string, grace bool) cluster.Command {
	module, err := filepath.Abs("../../../sidecar/client/python")
	require.NoError(f.t, err)
	return cluster.Command{
		Name: name,
		Path: fixture.FindProgram(f.t, "python3"),
		Dir:  f.Dir,
		Env:  append(f.jobEnv(on.Socket), "PYTHONPATH="+module),
		Args: []string{"-B", "-c", pythonScript, name, stopFile, fmt.Sprint(grace)},
	}
}

// startOtherJobs adds a job of acquire, one in Python, and one with slow calls.
func (f *fleet) startOtherJobs() {
	f.jobs = append(f.jobs,
		startProcess(f.t, f.acquireCommand(f.sidecars[0], "acquire", f.stopFile())),
		startProcess(f.t, f.pythonCommand(f.sidecars[1], "python", f.stopFile(), true)),
	)
	f.startJob(f.sidecars[2], "environment:", "slow")
	require.Empty(f.t, f.awaitJobs(time.Time{}))
}

// startGoJob returns the channel of its result.
func (f *fleet) startGoJob() <-chan error {
	sidecar, err := client.Dial(f.sidecars[2].Socket)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { sidecar.Close() })
	s, err := scope.Parse("acme/environment:go")
	require.NoError(f.t, err)
	hold, err := sidecar.Acquire(f.t.Context(), s, client.Wait(3*time.Minute), client.Grace())
	require.NoError(f.t, err)
	result := make(chan error, 1)
	go func() {
		work := f.writeUntilStopped(hold)
		_, err := hold.Release(f.t.Context())
		result <- errors.Join(work, err)
	}()
	return result
}

func (f *fleet) writeUntilStopped(hold *client.Hold) error {
	plans, err := hold.HTTPClient("plans")
	for err == nil && !fileExists(f.stopFile()) {
		err = errors.Join(putPlan(hold.Context(), plans), clock.Wait(hold.Context(), clock.System(), time.Second))
	}
	return err
}

func putPlan(ctx context.Context, plans *http.Client) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://plans/plans/go", strings.NewReader("plan"))
	if err != nil {
		return err
	}
	resp, err := plans.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the write got %s", resp.Status)
	}
	return nil
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// pod is a job with a sidecar of its own, which enrols at its start and exits with the job.
type pod struct {
	name, endFile string
	sidecar, job  *cluster.Process
}

func (f *fleet) createJoinToken() (file string) {
	token, err := f.runCommand("token", "create", "--tenant", "acme", "--uses", "100")
	require.NoError(f.t, err)
	file = filepath.Join(f.Dir, "join.token")
	require.NoError(f.t, os.WriteFile(file, token, 0o600))
	return file
}

func (f *fleet) startPod(name, joinToken string) *pod {
	file := func(suffix string) string { return filepath.Join(f.Dir, name+suffix) }
	config, err := yaml.Marshal(map[string]any{
		"node": name, "data_dir": file(".d"), "local": map[string]any{"socket": file(".sock")}, "ops": map[string]any{"listen": "127.0.0.1:0"},
		"session": sessionSettings(), "job": map[string]any{"enabled": true, "pid_file": file(".pid")},
		"providers": []cluster.Provider{f.plansProvider()},
		"authority": map[string]any{
			"addresses": []string{f.Replicas[0].Nodes, f.Replicas[1].Nodes}, "people_address": f.Replicas[0].OperatorAPI,
			"ca_file": f.Replicas[0].CA, "join_token_file": joinToken,
		},
	})
	require.NoError(f.t, err)
	require.NoError(f.t, os.WriteFile(file(".yaml"), config, 0o600))
	p := &pod{name: name, endFile: file(".end")}
	p.job = startProcess(f.t, cluster.Command{
		Name: name,
		Path: "sh",
		Dir:  f.Dir,
		Env:  f.jobEnv(file(".sock")),
		Args: []string{"-ec", podScript, name, p.endFile, writeOnce},
	})
	require.NoError(f.t, os.WriteFile(file(".pid"), fmt.Appendln(nil, p.job.PID()), 0o600))
	p.sidecar = startProcess(f.t, cluster.Command{
		Name: name + "-sidecar",
		Path: filepath.Join(f.Bin, "forgeyard-sidecar"),
		Dir:  f.Dir,
		Args: []string{"run", "--config", file(".yaml")},
	})
	return p
}

func (f *fleet) awaitWriteOf(p *pod) {
	waitUntil(f.t, p.name+" writes", func() bool {
		require.False(f.t, hasEnded(p.job), p.job.Tail())
		return len(f.findWrites(func(w write) bool { return w.Path == "/plans/"+p.name })) > 0
	})
}

func (f *fleet) endPod(p *pod) { require.NoError(f.t, os.WriteFile(p.endFile, nil, 0o600)) }

// requirePodSucceeded also requires that the next job gets its scope.
func (f *fleet) requirePodSucceeded(p *pod) {
	waitUntil(f.t, p.name+" is gone", func() bool { return hasEnded(p.job) && hasEnded(p.sidecar) })
	require.NoError(f.t, p.job.Err(), p.job.Tail())
	require.NoError(f.t, p.sidecar.Err(), p.sidecar.Tail())
	require.NoError(f.t, f.runShortJob(f.sidecars[0], "environment:"+p.name))
}
