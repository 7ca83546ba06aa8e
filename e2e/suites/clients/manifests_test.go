package clients_test

import (
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A namespace with the strictest Pod Security Standard warns of a job that it would not run. With the
// profiles that the guide names for such a namespace, it has nothing to warn of.
func TestKubernetesAcceptsTheManifests(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "etcd")
	s := newSite(t)
	front := httptest.NewTLSServer(startAPIServer(s))
	defer front.Close()
	manifests, err := filepath.Abs("../../../deploy/kubernetes")
	require.NoError(t, err)
	s.setenv("MANIFESTS=" + manifests)
	// job-plain.yaml is for older clusters. This one warns of its annotation, so it gets the field that its comment names.
	s.runShell(`cp -r "$MANIFESTS" current
		sed -i '/container.apparmor.security/d; s/^\( *\)seccompProfile: {type: Unconfined}/&\n\1appArmorProfile: {type: Unconfined}/' current/job-plain.yaml`)
	kubectl := "kubectl --server " + front.URL + " --insecure-skip-tls-verify --token dummy --warnings-as-errors "
	s.runShell(kubectl + `--warnings-as-errors=false create --validate=strict --dry-run=server -f "$MANIFESTS"`)
	s.runShell(kubectl + `create --validate=strict --dry-run=server -f current`)
	s.runShell(`mkdir restricted; cp current/*.yaml restricted
		sed -i 's/type: Unconfined/type: Localhost, localhostProfile: forgeyard.json/' restricted/*`)
	s.runShell(kubectl + "label namespace default pod-security.kubernetes.io/warn=restricted")
	require.Equal(t, "configmap/forgeyard-sidecar created\nserviceaccount/deployer created\njob.batch/deploy-plain created\njob.batch/deploy created\n",
		s.runShell(kubectl+`create --validate=strict -f restricted`))
}
