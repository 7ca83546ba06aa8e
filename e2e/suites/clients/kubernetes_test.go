package clients_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// kubeconfig names the sidecar as the proxy. Clients of Kubernetes send credentials only over TLS.
const kubeconfig = `export KUBECONFIG="$HOME/kubeconfig"
cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: ci, namespace: default}}]
users: [{name: ci, user: {token: dummy}}]
clusters:
  - name: test
    cluster: {server: "$SERVICE", proxy-url: "http://$FORGEYARD_ADDR_HTTPS_PROXY", certificate-authority: "$SIDECAR_CA"}
END`

func TestClientsOfKubernetesWorkAndAreFenced(t *testing.T) { tryAll(t, kubernetesClients()) }

func kubernetesClients() []client {
	apiserver := server{
		program: program{"kube-apiserver", []string{"kube-apiserver", "etcd"}, "kube-apiserver --version"},
		profile: "kubernetes",
		start:   startAPIServer,
	}
	return []client{{
		program: program{"kubectl", []string{"kubectl"}, "kubectl version --client"},
		server:  apiserver, way: intercept, connect: kubeconfig, commands: kubectlCommands(),
		prepare: `echo '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "plan"}, "data": {"step": "one"}}' >plan.json`,
	}, {
		program: libraryProgram("client-go", "k8s.io/client-go"), nightly: true,
		server: apiserver, way: intercept, connect: kubeconfig,
		commands: []command{
			{kind: fenced, name: "Create", script: "libraries kubernetes create", prints: "step one"},
			{kind: fenced, name: "Update", script: "libraries kubernetes update", prints: "step two"},
			{kind: fenced, name: "Patch", script: "libraries kubernetes patch", prints: "step three"},
			{kind: fenced, name: "Apply", script: "libraries kubernetes apply", prints: "step four"},
			{kind: unfenced, name: "Watch", script: "libraries kubernetes watch", prints: "step four"},
			{kind: fenced, name: "Delete", script: "libraries kubernetes delete"},
			{kind: fenced, name: "Create (with generateName)", script: "libraries kubernetes generate", prints: "plan-"},
			{kind: unfenced, name: "List", script: "libraries kubernetes list", prints: "found 1"},
			{kind: fenced, name: "DeleteCollection", script: "libraries kubernetes delete-all; libraries kubernetes list", prints: "found 0"},
		},
	}}
}

func kubectlCommands() []command {
	const step = "; kubectl get configmap plan -o 'jsonpath=step {.data.step}'"
	return []command{
		{kind: fenced, name: "create", script: "kubectl create deployment web --image=web:1", prints: "web created"},
		{kind: fenced, name: "create", script: "kubectl create secret generic key --from-literal=a=b", prints: "key created"},
		{kind: fenced, name: "apply", script: "kubectl apply -f plan.json", prints: "plan created"},
		{kind: unfenced, name: "diff", prepare: "sed -i s/one/two/ plan.json", script: "kubectl diff -f plan.json || [ $? = 1 ]", prints: "+  step: two"},
		{kind: unfenced, name: "apply --dry-run=server", script: "kubectl apply --dry-run=server -f plan.json" + step, prints: "step one"},
		{kind: fenced, name: "apply --server-side", script: "kubectl apply --server-side --force-conflicts -f plan.json" + step, prints: "step two"},
		{kind: fenced, name: "replace", prepare: "sed -i s/two/three/ plan.json", script: "kubectl replace -f plan.json" + step, prints: "step three"},
		{kind: fenced, name: "patch", script: `kubectl patch configmap plan -p '{"data": {"step": "four"}}'` + step, prints: "step four"},
		{kind: fenced, name: "label", script: "kubectl label configmap plan tier=web", prints: "labeled"},
		{kind: fenced, name: "set image", script: "kubectl set image deployment/web web=web:2", prints: "image updated"},
		{kind: fenced, name: "scale", script: "kubectl scale deployment web --replicas=3", prints: "scaled"},
		{kind: fenced, name: "rollout restart", script: "kubectl rollout restart deployment web", prints: "restarted"},
		{kind: unfenced, name: "get", script: "kubectl get deployments -o wide", prints: "web:2"},
		{kind: unfenced, name: "wait", script: "kubectl wait --timeout=5m --for=jsonpath={.spec.replicas}=3 deployment/web", prints: "condition met"},
		{kind: unfenced, name: "auth can-i", script: "kubectl auth can-i delete pods", prints: "yes"},
		{kind: fenced, name: "run", script: "kubectl run probe --image=probe:1", prints: "probe created"},
		{kind: unfenced, name: "delete --dry-run=server", script: "kubectl delete --dry-run=server configmap plan" + step, prints: "step four"},
		{kind: fenced, name: "delete", script: "kubectl delete configmap plan", prints: "deleted"},
		{
			kind: broken, name: "--server $FORGEYARD_URL_… (kubectl sends no token without TLS)",
			script: `KUBECONFIG=/dev/null kubectl --server "$FORGEYARD_URL_SERVICE" --token dummy get configmaps`, prints: "You must be logged in",
		},
	}
}

// startAPIServer runs kube-apiserver on an etcd, without controllers and nodes.
func startAPIServer(s *site) http.Handler {
	address, start := prepareAPIServer(s)
	start()
	return passTo("https", address)
}

// prepareAPIServer runs etcd. start runs kube-apiserver, also again after its end, and waits until it is ready.
func prepareAPIServer(s *site, moreFlags ...string) (address string, start func() *cluster.Process) {
	store := "http://" + randomLoopbackAddress()
	peers := "http://" + randomLoopbackAddress()
	address = randomLoopbackAddress()
	etcd := s.startServer("etcd", "--data-dir", filepath.Join(s.dir, "etcd"), "--listen-client-urls", store, "--advertise-client-urls", store,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
	s.waitUntilReady(etcd, store+"/health", nil)
	host, port, err := net.SplitHostPort(address)
	require.NoError(s.t, err)
	key := s.writeServerFile("accounts.pem", signingKey(s))
	flags := []string{"--etcd-servers", store, "--bind-address", host, "--advertise-address", host, "--secure-port", port,
		"--cert-dir", filepath.Join(s.dir, "certificates"), "--service-account-issuer", "https://" + address,
		"--service-account-key-file", key, "--service-account-signing-key-file", key,
		"--token-auth-file", s.writeServerFile("tokens.csv", "dummy,ci,1,system:masters\n"), "--anonymous-auth=false", "--authorization-mode", "AlwaysAllow",
		"--service-cluster-ip-range", "10.0.0.0/24", "--disable-admission-plugins", "ServiceAccount", "--endpoint-reconciler-type", "none"}
	return address, func() *cluster.Process {
		apiserver := s.startServer("kube-apiserver", append(flags, moreFlags...)...)
		for _, path := range []string{"/readyz", "/api/v1/namespaces/default"} {
			s.waitUntilReady(apiserver, "https://"+address+path, http.Header{"Authorization": {"Bearer dummy"}})
		}
		return apiserver
	}
}

func signingKey(s *site) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(s.t, err)
	der, err := x509.MarshalECPrivateKey(key)
	require.NoError(s.t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
}
