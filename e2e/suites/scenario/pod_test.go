package scenario_test

import (
	"cmp"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// manifest is what these tests read of the files in deploy/kubernetes.
type manifest struct {
	Data map[string]string
	Spec struct {
		Template struct {
			Spec struct {
				InitContainers []podContainer `yaml:"initContainers"`
				Containers     []podContainer
			}
		}
	}
}

type podContainer struct {
	Name    string
	Command []string
	Env     []struct{ Name, Value string }
	Mounts  []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

func readManifest(t *testing.T, name string) (m manifest) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../deploy/kubernetes", name))
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &m))
	return m
}

// pod runs the containers of a manifest as processes, and its volumes are folders.
type pod struct {
	*bench
	name, dir  string
	containers []podContainer
	plans      *provider.Provider
	settings   *strings.Replacer // what an operator fills in
}

// newPod prepares a pod whose job runs script as ./deploy. All pods of a bench share one join token.
func (b *bench) newPod(t *testing.T, file, name, script string) *pod {
	t.Helper()
	exectest.NeedNamespaces(t)
	spec := readManifest(t, file).Spec.Template.Spec
	p := &pod{
		bench:      &bench{Stack: b.Clone(t), t: t},
		name:       name,
		dir:        filepath.Join(b.Dir, name),
		containers: slices.Concat(spec.InitContainers, spec.Containers),
		plans:      provider.New(),
	}
	plans := httptest.NewServer(p.plans)
	t.Cleanup(plans.Close)
	p.settings = strings.NewReplacer("authority.example.com:7400", b.Authority.Nodes, "authority.example.com:7401", b.Authority.OperatorAPI,
		"providers:\n", "providers:\n  - {name: plans, url: \""+plans.URL+"\"}\n", ":7410", "127.0.0.1:0")
	for _, volume := range []string{"socket", "data", "config", "join"} {
		require.NoError(t, os.MkdirAll(filepath.Join(p.dir, volume), 0o700))
	}
	require.NoError(t, os.Symlink(b.Authority.CA, filepath.Join(p.dir, "join/ca.pem")))
	require.NoError(t, os.Symlink(filepath.Join(b.Dir, "pods.token"), filepath.Join(p.dir, "join/join.token")))
	p.writeFile("config/sidecar.yaml", p.mapMountPaths("forgeyard-sidecar", readManifest(t, "config.yaml").Data["sidecar.yaml"]))
	p.writeFile("deploy.sh", script)
	require.NoError(t, os.Symlink("/bin/sh", filepath.Join(p.dir, "deploy"))) // a file that was just written can be busy
	return p
}

func (p *pod) writeFile(name, text string) {
	require.NoError(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
}

func (p *pod) findContainer(name string) podContainer {
	return p.containers[slices.IndexFunc(p.containers, func(c podContainer) bool { return c.Name == name })]
}

// mapMountPaths turns the paths of a container's mounts into those of the folders.
func (p *pod) mapMountPaths(name, text string) string {
	for _, m := range p.findContainer(name).Mounts {
		text = strings.ReplaceAll(text, m.Path+"/", filepath.Join(p.dir, m.Name)+"/")
	}
	return p.settings.Replace(text)
}

// startContainer starts a container, with its own command unless one is given. Kubernetes reduces $$ to $
// (Container.command in the reference of its API).
func (p *pod) startContainer(name string, command ...string) *cluster.Process {
	p.t.Helper()
	c := p.findContainer(name)
	if len(command) == 0 {
		command = c.Command
	}
	args := []string{"PATH=" + p.Bin + ":" + os.Getenv("PATH")}
	for _, v := range c.Env { // the only variable without a value is the name of the pod
		args = append(args, v.Name+"="+p.mapMountPaths(name, cmp.Or(v.Value, p.name)))
	}
	for _, word := range command {
		args = append(args, p.mapMountPaths(name, strings.ReplaceAll(word, "$$", "$")))
	}
	script, err := os.Open(filepath.Join(p.dir, "deploy.sh"))
	require.NoError(p.t, err)
	defer script.Close()
	process, err := cluster.Start(cluster.Command{
		Name:    name,
		Path:    "env",
		Args:    append([]string{"-i"}, args...),
		Dir:     p.dir,
		Prepare: func(cmd *exec.Cmd) { cmd.Dir, cmd.Stdin = p.dir, script },
	})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { process.Kill() })
	return process
}

// waitUntilReady acts as the startup probe.
func (p *pod) waitUntilReady() {
	p.t.Helper()
	p.requireSuccess(p.startContainer("job", "forgeyard", "sidecar", "status", "--wait", "2m"))
}

// waitForLog waits for a line in the log of a container.
func (p *pod) waitForLog(c *cluster.Process, text string) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		log, err := os.ReadFile(c.Log)
		return err == nil && strings.Contains(string(log), text)
	}, 2*time.Minute, 20*time.Millisecond, "%s does not say %q", c.Name, text)
}

func (p *pod) requireSuccess(c *cluster.Process) {
	p.t.Helper()
	select {
	case <-c.Gone():
		require.NoError(p.t, c.Err(), c.Tail())
	case <-timeoutContext(p.t, 2*time.Minute).Done():
		require.FailNow(p.t, c.Name+" does not end", c.Tail())
	}
}

// leavesNothing waits for the end of the sidecar. A node is listed for as long as its session is open.
func (p *pod) leavesNothing(sidecar *cluster.Process) {
	p.t.Helper()
	p.requireSuccess(sidecar)
	require.NotContains(p.t, p.MustRun("concurrency", "leases"), p.name)
	require.NotContains(p.t, p.MustRun("concurrency", "nodes"), p.name, sidecar.Tail())
}
