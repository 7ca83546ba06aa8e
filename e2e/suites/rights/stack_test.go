package rights_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// root is the name of the person with every right, whom each authority knows.
const root = "admin"

// stack is one replica of an authority.
type stack struct {
	*fixture.Stack
	*cluster.Authority
	t *testing.T
}

func startStack(t *testing.T, serving cluster.Serving) *stack {
	t.Helper()
	return (&stack{Stack: fixture.New(t), t: t}).startReplica(serving)
}

// startReplica starts another authority in the same directory.
func (s *stack) startReplica(serving cluster.Serving) *stack {
	s.t.Helper()
	if serving.Policy == nil {
		serving.Policy = map[string]any{"version": 1}
	}
	replica := s.Clone(s.t)
	replica.Authority = replica.StartAuthority(serving)
	return &stack{Stack: replica, Authority: replica.Authority, t: s.t}
}

// tokenOf returns the token of a person.
func (s *stack) tokenOf(name string) string {
	if name != root {
		return "secret-of-" + name
	}
	text, err := os.ReadFile(s.AdminTokenFile)
	require.NoError(s.t, err)
	return string(text)
}

// tokenEntry returns the entry of a person in people.tokens.
func (s *stack) tokenEntry(name string, grants ...map[string]any) map[string]any {
	return map[string]any{"name": name, "sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(s.tokenOf(name)))), "grants": grants}
}

func (s *stack) writeFile(name string, content any) string {
	s.t.Helper()
	text, ok := content.(string)
	if !ok {
		encoded, err := yaml.Marshal(content)
		require.NoError(s.t, err)
		text = string(encoded)
	}
	file, err := os.CreateTemp(s.Dir, "new-") // calls of one person run at the same time
	require.NoError(s.t, err)
	_, err = file.WriteString(text)
	path := filepath.Join(s.Dir, name)
	require.NoError(s.t, errors.Join(err, file.Close(), os.Rename(file.Name(), path)))
	return path
}

// installTokens puts tokens in force through roles_file.
func (s *stack) installTokens(tokens ...any) {
	s.t.Helper()
	s.reloadSection("roles_file", s.writeFile("roles.yaml", map[string]any{"people": map[string]any{"tokens": tokens}}))
}

// reloadSection changes a section of the configuration, sends SIGHUP, and waits until the reload has ended.
func (s *stack) reloadSection(section string, v any) {
	s.t.Helper()
	ended := func() (lines string) {
		for line := range strings.Lines(s.readMetrics()) {
			if strings.HasPrefix(line, "forgeyard_policy_reloads_total") {
				lines += line
			}
		}
		return lines
	}
	before := ended()
	require.NoError(s.t, s.Reconfigure(section, v))
	s.waitUntil(func() bool { return ended() != before })
}

func (s *stack) readMetrics() string {
	s.t.Helper()
	resp, err := http.Get("http://" + s.Ops + "/metrics")
	require.NoError(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return string(text)
}

func (s *stack) waitUntil(done func() bool) {
	s.t.Helper()
	require.True(s.t, poll.Until(2*time.Minute, 20*time.Millisecond, done), "it did not happen")
}

// runAs runs the command as a person. line is split at blanks.
func (s *stack) runAs(name, line string) (int, string) {
	config := s.writeFile(name+s.OperatorAPI+".yaml", map[string]any{"address": s.OperatorAPI, "ca": s.CA, "token_file": s.writeFile(name+".token", s.tokenOf(name))})
	return fixture.Run(s.Command(append(strings.Fields(line), "-c", config)...))
}

// mustRun runs the command as root, and returns what it printed.
func (s *stack) mustRun(line string) string {
	s.t.Helper()
	code, out := s.runAs(root, line)
	require.Zero(s.t, code, "%s: %s", line, out)
	return out
}

// node is a sidecar with a client of its socket.
type node struct {
	pb.LocalServiceClient
	t      *testing.T
	socket string
}

func (s *stack) startNode(name string, tenants ...string) node {
	s.t.Helper()
	sidecar := s.StartSidecar(cluster.SidecarConfig{
		Node:    name,
		Tenants: tenants,
		Session: cluster.Session{
			TTL:            30 * time.Second,
			Interval:       time.Second,
			UncertainAfter: 20 * time.Second,
			KillGrace:      2 * time.Second,
			Margin:         5 * time.Second,
		},
	})
	cc, err := grpc.NewClient("unix://"+sidecar.Socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { cc.Close() })
	return node{LocalServiceClient: pb.NewLocalServiceClient(cc), t: s.t, socket: sidecar.Socket}
}

// awaitGrant blocks until the scope is granted or refused, or the test has ended.
func (n node) awaitGrant(scope, holder string) (*pb.HoldEvent, error) {
	return n.Acquire(n.t.Context(), &pb.HoldRequest{
		Scope:  scope,
		Holder: &pb.Holder{Kind: "run", Id: holder},
		Wait:   durationpb.New(10 * time.Minute),
		Pid:    int32(os.Getpid()),
	})
}

func (n node) acquireScope(scope string) *pb.HoldEvent {
	n.t.Helper()
	hold, err := n.awaitGrant(scope, "holder")
	require.NoError(n.t, err)
	require.Equal(n.t, "owned", hold.GetState(), hold.GetDetail())
	return hold
}

func (n node) releaseHold(hold *pb.HoldEvent) {
	n.t.Helper()
	_, err := n.Release(n.t.Context(), &pb.LocalReleaseRequest{HoldKey: hold.GetHoldKey()})
	require.NoError(n.t, err)
}
