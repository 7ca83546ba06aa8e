package packages_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The pods of deploy/kubernetes/controller run kube-controller-manager with in-cluster settings. The leader
// is frozen in the middle of a batch of pods, and woken after its successor has deleted them.
func TestAFormerLeaderInAPodCreatesNoPod(t *testing.T) {
	if !needCluster(t) {
		return
	}
	k := startKubernetes(t)
	k.runScript("IMAGE=localhost/forgeyard:1\n" + readKeyCommands(t) +
		"sed -i 's/:deployer/:shop/; s/deploy-/shop-/' values.yaml\n" + readCommands(t, chartGuide, "Install"))
	k.startControllers()

	const findLeader = `kubectl get lease shop -o 'jsonpath={.spec.holderIdentity}' | cut -d_ -f1 | grep .`
	first := k.retryScript(findLeader)
	require.Contains(t, k.runAsOperator(`forgeyard concurrency leases`), "controller:"+first)

	k.startScript(`exec kubectl get pods -l app=batch --watch --output-watch-events -o 'jsonpath={.type}{"\n"}' >events`)
	k.runScript(`kubectl create -f - <<-END
		{"apiVersion": "v1", "kind": "ReplicationController", "metadata": {"name": "batch"}, "spec": {"replicas": 120, "template": {
		  "metadata": {"labels": {"app": "batch"}}, "spec": {"schedulerName": "none", "containers": [{"name": "batch", "image": "none"}]}}}}
		END`)
	// A controller doubles its batches, so the pods 32 to 63 are one.
	k.retryScript(`for _ in $(seq 100); do [ "$(grep -c ADDED events)" -lt 34 ] || exit 0; sleep 0.1; done; exit 1`)
	k.runScript(`kubectl exec ` + first + ` -c controller -- killall -STOP kube-controller-manager
		kubectl scale replicationcontroller batch --replicas 0`)
	k.retryScript(`[ "$(` + findLeader + `)" != ` + first + ` ] && [ "$(grep -c ADDED events)" = "$(grep -c DELETED events)" ]`)

	before := k.runScript(`grep -c ADDED events`)
	k.runScript(`kubectl exec ` + first + ` -c controller -- killall -CONT kube-controller-manager`)
	k.retryScript(`kubectl get pod ` + first + ` -o 'jsonpath={.status.containerStatuses[0].lastState.terminated}' | grep .`)
	require.Equal(t, before, k.runScript(`grep -c ADDED events`))
	refusals := strings.Count(k.runScript(`kubectl logs `+first+` -c forgeyard-sidecar`), "effect refused")
	require.Positive(t, refusals, "the former leader has not tried to write")
	t.Logf("the leader was frozen at %s pods; when it woke, it created none, and its sidecar rejected %d writes", before, refusals)
}

func (k kubernetes) startControllers() {
	k.Helper()
	k.runScript(setHostAliases + `kubectl create configmap forgeyard-ca --from-file=keys/ca.pem
		kubectl create serviceaccount shop
		sed 's|authority.example.com|forgeyard.forgeyard.svc|' deploy/kubernetes/controller/deployment.yaml | kubectl create -f - --dry-run=client -o json |
			jq --argjson aliases "$ALIASES" 'if .kind != "Deployment" then . else .spec.template.spec |= (
				.hostAliases = $aliases | .initContainers[0].image = "localhost/forgeyard:1" |
				.containers[0] |= (.image = "localhost/job:1" | .command = ["kube-controller-manager", "--secure-port=0",
					"--controllers=replicationcontroller-controller", "--kube-api-qps=5", "--kube-api-burst=1",
					"--leader-elect-resource-namespace=default", "--leader-elect-resource-name=shop"])) end' |
			kubectl create -f -
		kubectl rollout status deployment/shop --timeout=5m`)
}
