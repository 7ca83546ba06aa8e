package shards

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

const guideSection = "\n## A controller with replicas and shards\n"

// Guide is the controller of the Go guide, with the policy and the schema as printed.
type Guide struct {
	Program string         // path of the executable
	Policy  map[string]any // for cluster.Serving
	Schema  string         // the SQL that creates its table
}

// BuildGuide builds the controller into dir. The working directory must be in the checkout.
func BuildGuide(ctx context.Context, dir string) (Guide, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/forgeyard/concurrency").Output()
	if err != nil {
		return Guide{}, fmt.Errorf("find the checkout: %w", err)
	}
	root := strings.TrimSpace(string(out))
	page, err := os.ReadFile(filepath.Join(root, "docs/guides/go.md"))
	if err != nil {
		return Guide{}, err
	}
	_, section, _ := strings.Cut(string(page), guideSection)
	configs := archtest.CodeBlocks(section, "yaml")
	schemas := archtest.CodeBlocks(section, "sql")
	if len(configs) == 0 || len(schemas) == 0 {
		return Guide{}, fmt.Errorf("the Go guide lacks a policy or a schema under %q", guideSection)
	}
	var config struct{ Policy map[string]any }
	if err := yaml.Unmarshal([]byte(configs[0]), &config); err != nil {
		return Guide{}, fmt.Errorf("read the policy of the Go guide: %w", err)
	}

	guide := Guide{Program: filepath.Join(dir, "controller"), Policy: config.Policy, Schema: schemas[0]}
	out, err = exec.CommandContext(ctx, "go", "-C", root, "build", "-o", guide.Program, "./docs/examples/shards").CombinedOutput()
	if err != nil {
		return Guide{}, fmt.Errorf("build the controller of the Go guide: %w: %s", err, out)
	}
	return guide, nil
}

// Forgeyard is the System that gives each replica a sidecar.
// It serves one Controller, because a sidecar keeps the provider of its first start.
type Forgeyard struct {
	Options   cluster.Options
	Authority *cluster.Authority
	Program   string // of the Guide
	// DatabaseURL is passed to each replica at its start. Without it, the replica writes only to the provider.
	DatabaseURL string
	// Session has the times of the sidecars. Without it, they have those of an installed one.
	Session cluster.Session

	sidecars [Replicas]*cluster.Sidecar
}

var _ System = (*Forgeyard)(nil)

// StartReplica implements System.
func (f *Forgeyard) StartReplica(ctx context.Context, replica int, providerURL string) (*cluster.Process, error) {
	if err := f.ensureSidecar(ctx, replica, providerURL); err != nil {
		return nil, err
	}
	return cluster.Start(cluster.Command{
		Name: fmt.Sprint("controller-", replica),
		Path: f.Program,
		Args: []string{"-replica", strconv.Itoa(replica)},
		Env:  []string{"FORGEYARD_SOCKET=" + f.Socket(replica), "DATABASE_URL=" + f.DatabaseURL},
		Dir:  f.Options.Dir,
	})
}

func (f *Forgeyard) ensureSidecar(ctx context.Context, replica int, providerURL string) error {
	if s := f.sidecars[replica]; s != nil {
		select {
		case <-s.Gone():
			return s.Restart(ctx)
		default:
			return nil
		}
	}
	s, err := cluster.StartSidecar(ctx, f.Options, f.Authority, cluster.SidecarConfig{
		Node:      fmt.Sprint("node-", replica),
		Providers: []cluster.Provider{{Name: "plans", URL: providerURL, Profile: "http"}},
		Session:   cmp.Or(f.Session, cluster.InstalledSession()),
	})
	if err != nil {
		return err
	}
	f.sidecars[replica] = s
	return nil
}

// Socket returns that of the sidecar of a replica which has been started.
func (f *Forgeyard) Socket(replica int) string { return f.sidecars[replica].Socket }

// KillMachine implements System.
func (f *Forgeyard) KillMachine(replica int) error { return f.sidecars[replica].Kill() }

// Rebalances implements System.
func (f *Forgeyard) Rebalances() bool { return true }

// Close kills the sidecars.
func (f *Forgeyard) Close() {
	for _, s := range f.sidecars {
		if s != nil {
			s.Kill()
		}
	}
}
