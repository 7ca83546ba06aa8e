package versions_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// jobShape says how a job holds the guarded scope, for which "own" stands, and another one.
type jobShape struct {
	name  string
	outer []string
	inner string // the scope of a nested run, or ""
	// usesInnerAddress is false if the job writes through the outer run, as a confined job does.
	usesInnerAddress bool
}

func TestI3_Guards_RefuseTheDelayedWriteOfAJobOfAnyShape(t *testing.T) {
	t.Parallel()
	old, current := buildVersions(t, previousRelease(t))
	programs := buildGuards(t, previousRelease(t))
	shapes := []jobShape{
		{name: "one-scope", outer: []string{"own"}},
		{name: "first-of-two", outer: []string{"own", "other"}},
		{name: "second-of-two", outer: []string{"other", "own"}},
		{name: "inner-run", outer: []string{"other"}, inner: "own"},
		{name: "outer-run", outer: []string{"own"}, inner: "other", usesInnerAddress: true},
	}
	for _, c := range []struct{ sidecar, guard version }{{current, current}, {current, old}, {old, current}} {
		for _, isSigned := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s sidecar, %s guard, signed %t", c.sidecar.name, c.guard.name, isSigned), func(t *testing.T) {
				t.Parallel()
				s := &guardedStack{dir: shortdir.NewForLogs(t), command: current, isSigned: isSigned}
				s.authority = startDev(t, current, s.dir)
				s.startServices(t, c.guard, programs)
				s.former = s.startNode(t, c.sidecar, "former")
				s.next = s.startNode(t, c.sidecar, "next")
				for _, service := range s.services {
					for _, shape := range shapes {
						t.Run(service.profile+", "+shape.name, func(t *testing.T) { s.checkDelayedWrite(t, service, shape) })
					}
				}
			})
		}
	}
}

// guardedStack has two nodes, and one service for each guard.
type guardedStack struct {
	dir          string
	command      version
	isSigned     bool
	authority    *cluster.Authority
	former, next *cluster.Sidecar
	services     []guardedService
}

type guardedService struct {
	profile  string // also the name of its provider
	variable string // gives a job its address
	balancer *balancer
	// write sends the nth change of what the scope acme/custom:name protects.
	write func(t *testing.T, address, name string, n int) error
}

func (s *guardedStack) startServices(t *testing.T, guard version, programs string) {
	publicKeys := ""
	if s.isSigned {
		publicKeys = fetchPublicKeys(t, s.authority)
	}
	guards := startGuards(t, filepath.Join(programs, guard.name), s.dir, publicKeys)
	s.services = []guardedService{
		{"http", "FORGEYARD_URL_HTTP", startBalancer(t, guards), postPlan},
		{"grpc", "FORGEYARD_ADDR_GRPC", startBalancer(t, guards), callRollouts},
		{"terraform", "FORGEYARD_URL_TERRAFORM", startBalancer(t, guards), postState},
		{"git", "FORGEYARD_URL_GIT", startBalancer(t, newGitServer(t, guard, s.dir)), pushBranch},
	}
}

func (s *guardedStack) startNode(t *testing.T, v version, name string) *cluster.Sidecar {
	var providers []any
	for _, service := range s.services {
		providers = append(providers, map[string]any{
			"name":              service.profile,
			"profile":           service.profile,
			"url":               service.balancer.url,
			"own_address":       service.profile == "grpc",
			"fencing_signature": s.isSigned,
		})
	}
	return v.newStack(t, s.dir, s.authority).StartSidecar(cluster.SidecarConfig{
		Node:    name,
		Session: cluster.LongSession(),
		More:    map[string]any{"providers": providers, "proxy": map[string]any{"listen": "127.0.0.1:0"}},
	})
}

// checkDelayedWrite gives the next job the same shape. The two jobs have only the guarded scope in common.
func (s *guardedStack) checkDelayedWrite(t *testing.T, service guardedService, shape jobShape) {
	name := service.profile + "-" + shape.name
	own := "acme/custom:" + name
	former, address := s.startWriter(t, s.former, service, shape, map[string]string{"own": own, "other": own + "-former"})
	require.NoError(t, service.write(t, address, name, 1))
	service.balancer.delaysNext.Store(true)
	require.Error(t, service.write(t, address, name, 2))
	former.goesOn("")
	former.wait()

	next, address := s.startWriter(t, s.next, service, shape, map[string]string{"own": own, "other": own + "-next"})
	require.NoError(t, service.write(t, address, name, 3))
	require.Contains(t, service.balancer.deliverDelayed(t), "of "+own+" is below")
	next.goesOn("")
	next.requireExit(0)
}

// startWriter returns a job that holds its scopes, and its address of the service.
func (s *guardedStack) startWriter(t *testing.T, node *cluster.Sidecar, service guardedService, shape jobShape, scopes map[string]string) (*job, string) {
	saveAddress := "export ADDRESS=$" + service.variable + "; "
	script := "echo address $ADDRESS; read line"
	if shape.usesInnerAddress {
		script = saveAddress + script
	}
	if shape.inner != "" {
		script = fmt.Sprintf("'%s/forgeyard' run --wait 1m --scope %s -- sh -c '%s'", s.command.bin, scopes[shape.inner], script)
	}
	flags := []string{"--wait", "1m"}
	for _, further := range shape.outer[1:] {
		flags = append(flags, "--scope", scopes[further])
	}
	j := user{t, s.command, s.authority}.startJob(node, scopes[shape.outer[0]], saveAddress+script, flags...)
	return j, j.waitForLine("address")
}

func postBody(t *testing.T, url, body string) error {
	out, err := exec.CommandContext(t.Context(), "curl", "-sS", "--fail-with-body", "-d", body, url).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func postPlan(t *testing.T, address, name string, n int) error {
	return postBody(t, address+"/plans/"+name, fmt.Sprint(n))
}

func postState(t *testing.T, address, name string, n int) error {
	return postBody(t, address+"/acme/custom:"+name, fmt.Sprintf(`{"serial": %d, "lineage": "shop"}`, n))
}

func callRollouts(t *testing.T, address, _ string, _ int) error {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	return conn.Invoke(t.Context(), "/shop.Rollouts/Check", &emptypb.Empty{}, &emptypb.Empty{})
}

func pushBranch(t *testing.T, address, name string, n int) error {
	dir := t.TempDir()
	mustRunGit(t, dir, "init")
	mustRunGit(t, dir, "-c", "user.name=ci", "-c", "user.email=ci@shop.test", "commit", "--allow-empty", "-m", fmt.Sprint(name, n))
	_, err := released.RunGit(t.Context(), dir, "push", "--force", address+"/shop.git", "HEAD:refs/heads/"+name)
	return err
}

func TestGuards_ARunIsWarnedIfItsTokensDoNotFit(t *testing.T) {
	t.Parallel()
	current := version{name: "new", bin: fixture.Programs(t)}
	s := &guardedStack{dir: shortdir.NewForLogs(t), isSigned: true}
	s.authority = startDev(t, current, s.dir)
	s.services = []guardedService{{profile: "http", balancer: startBalancer(t, nil)}}
	node := s.startNode(t, current, "runner")
	for scopes, warnings := range map[int]int{6: 0, 12: 1} {
		flags := []string{"--wait", "1m"}
		for i := 1; i < scopes; i++ {
			flags = append(flags, "--scope", fmt.Sprint("acme/environment:region-", i))
		}
		said := user{t, current, s.authority}.startJob(node, "acme/environment:prod", "true", flags...).requireExit(0)
		require.Equal(t, warnings, strings.Count(said, "Set `scopes` of the provider"), said)
	}
}
