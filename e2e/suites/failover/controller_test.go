package failover_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

const replicaSet = `apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: web}
spec: {replicas: 1, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}}
`

// controller is kube-controller-manager with its default times of the election. It leads through a sidecar.
type controller struct {
	t       *testing.T
	dir     string
	server  string // the URL of the API server
	process *cluster.Process
	sidecar *cluster.Sidecar
	pods    int
}

// startController returns when the controller has created a pod.
func (f *fleet) startController() *controller {
	c := &controller{t: f.t, dir: shortdir.NewForLogs(f.t), pods: 1}
	c.startAPIServer()
	c.sidecar = f.StartSidecar(cluster.SidecarConfig{
		Node:      "controller",
		Addresses: []string{f.Replicas[0].Nodes, f.Replicas[1].Nodes},
		More: map[string]any{"session": sessionSettings(), "providers": []any{map[string]any{
			"name": "cluster", "url": c.server, "ca_file": c.caFile(), "profile": "kubernetes",
			"leader": map[string]any{
				"lease": "kube-system/shop", "scope": "acme/custom:shop", "listen": loopbackAddress(reservePort(f.t)),
				"dir": filepath.Join(c.dir, "files"), "token_file": c.writeFile("token", "dummy"),
			},
		}}},
	})
	c.process = startProcess(f.t, cluster.Command{
		Name: "controller",
		Path: fixture.FindProgram(f.t, "kube-controller-manager"),
		Dir:  c.dir,
		Args: []string{
			"--secure-port", "0", "--controllers", "replicaset-controller", "--leader-elect-resource-name", "shop",
			"--kubeconfig", filepath.Join(c.dir, "files", "kubeconfig"),
		},
	})
	c.mustKubectl("create", "-f", c.writeFile("replicaset.yaml", replicaSet))
	c.awaitPods()
	return c
}

func (c *controller) startAPIServer() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(c.t, err)
	der, err := x509.MarshalECPrivateKey(key)
	require.NoError(c.t, err)
	keyFile := c.writeFile("accounts.pem", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	port := reservePort(c.t)
	c.server = "https://" + loopbackAddress(port)
	etcd, _ := startEtcd(c.t, c.dir)
	startProcess(c.t, cluster.Command{
		Name: "apiserver",
		Path: fixture.FindProgram(c.t, "kube-apiserver"),
		Dir:  c.dir,
		Args: []string{
			"--etcd-servers", "http://" + etcd, "--cert-dir", c.dir,
			"--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1", "--secure-port", fmt.Sprint(port),
			"--service-account-issuer", c.server, "--service-account-key-file", keyFile, "--service-account-signing-key-file", keyFile,
			"--token-auth-file", c.writeFile("tokens.csv", "dummy,ci,1,system:masters\n"), "--anonymous-auth=false", "--authorization-mode", "AlwaysAllow",
			"--service-cluster-ip-range", "10.0.0.0/24", "--disable-admission-plugins", "ServiceAccount", "--endpoint-reconciler-type", "none",
		},
	})
	waitUntil(c.t, "the API server serves", func() bool {
		_, err := c.kubectl("get", "--raw", "/api/v1/namespaces/default")
		return err == nil
	})
}

func (c *controller) caFile() string { return filepath.Join(c.dir, "apiserver.crt") }

func (c *controller) writeFile(name, text string) (path string) {
	path = filepath.Join(c.dir, name)
	require.NoError(c.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// kubectl calls the API server without the sidecar.
func (c *controller) kubectl(args ...string) (string, error) {
	args = append([]string{"--server", c.server, "--certificate-authority", c.caFile(), "--token", "dummy"}, args...)
	cmd := exec.CommandContext(c.t.Context(), fixture.FindProgram(c.t, "kubectl"), args...)
	cmd.Env = []string{"HOME=" + c.dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *controller) mustKubectl(args ...string) string {
	out, err := c.kubectl(args...)
	require.NoError(c.t, err, out)
	return out
}

// addPod gives the controller one more pod to create.
func (c *controller) addPod() {
	c.pods++
	c.mustKubectl("scale", "replicaset", "web", "--replicas", fmt.Sprint(c.pods))
}

// awaitPods returns when the pods were created, to the second.
func (c *controller) awaitPods() (created []time.Time) {
	var texts []string
	waitUntil(c.t, "the controller has created its pods", func() bool {
		require.False(c.t, hasEnded(c.process), c.process.Tail())
		texts = strings.Fields(c.mustKubectl("get", "pods", "-o", "jsonpath={.items[*].metadata.creationTimestamp}"))
		return len(texts) >= c.pods
	})
	require.Len(c.t, texts, c.pods)
	for _, text := range texts {
		at, err := time.Parse(time.RFC3339, text)
		require.NoError(c.t, err)
		created = append(created, at)
	}
	return created
}

func (c *controller) isUncertain() bool {
	local := c.sidecar.Local()
	defer local.Close()
	status, err := local.Status(c.t.Context())
	require.NoError(c.t, err)
	return len(status.GetHolds()) == 1 && status.GetHolds()[0].GetState() == "ownership-uncertain"
}
