package kernel_test

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/relay"
)

// guestNode is the sidecar of a guest that has only one.
const guestNode = "guest"

// team has a runner in a guest. The authority, a second runner and the service are on the loopback of the host.
type team struct {
	*fixture.Stack
	t       testing.TB
	records *recordServer
	uplink  *relay.Relay     // between the guest and the authority
	next    *cluster.Sidecar // of the second runner
	image   image
	guest   *vm // nil before boot
}

// startTeam starts all but the guest. The policy may be nil.
func startTeam(t testing.TB, policy map[string]any) *team {
	tm := &team{t: t, image: newImage(t), records: startRecordServer(t)}
	tm.Stack = fixture.Start(t, cluster.Serving{Policy: policy, Address: net.ParseIP(hostAddress)})
	uplink, err := relay.New(tm.Authority.Nodes)
	require.NoError(t, err)
	t.Cleanup(uplink.Close)
	tm.uplink = uplink
	tm.next = tm.StartSidecar(cluster.SidecarConfig{
		Node:      "next",
		Session:   cluster.LongSession(),
		Providers: []cluster.Provider{{Name: "lines", URL: fmt.Sprintf("tcp://127.0.0.1:%d", tm.records.linePort)}},
	})
	return tm
}

// addNode puts the files of a sidecar into the image. Its jobs can reach every port of the host's loopback.
func (tm *team) addNode(node string, session cluster.Session) {
	dir := "/nodes/" + node
	require.NoError(tm.t, os.MkdirAll(tm.image.root+dir, 0o755))
	_, _, err := tm.Authority.Certify(node, tm.image.root+dir)
	require.NoError(tm.t, err)
	tm.image.copyFile(tm.Authority.CA, dir+"/ca.pem")
	_, uplinkPort, err := net.SplitHostPort(tm.uplink.Addr)
	require.NoError(tm.t, err)
	config, err := yaml.Marshal(map[string]any{
		"node":     node,
		"data_dir": dir + "/data",
		"session":  session,
		"authority": map[string]any{
			"addresses":        []string{net.JoinHostPort(hostAddress, uplinkPort)},
			"ca_file":          dir + "/ca.pem",
			"certificate_file": dir + "/given.pem",
			"key_file":         dir + "/given-key.pem",
		},
		"local": map[string]any{"socket": dir + "/local.sock"},
		"proxy": map[string]any{"listen": "127.0.0.1:0"},
		"ops":   map[string]any{"listen": "127.0.0.1:0"},
		"log":   map[string]any{"format": "console"},
		"providers": []cluster.Provider{
			{Name: "api", URL: fmt.Sprintf("http://%s:%d", hostAddress, tm.records.httpPort)},
			{Name: "all", URL: "connect://*"},
		},
	})
	require.NoError(tm.t, err)
	tm.image.writeFile(dir+"/sidecar.yaml", config)
}

// boot starts the guest, and none of its sidecars.
func (tm *team) boot() { tm.guest = bootVM(tm.t, tm.image, tm.Dir) }

// requireWitness checks what `forgeyard sidecar status` says about the witness of a sidecar in the guest.
func (tm *team) requireWitness(node, condition string) {
	tm.t.Helper()
	require.Regexp(tm.t, `(?m)^witness:? +`+condition, tm.guest.mustRun("await_sidecar %s", node))
}

// startWriters starts testdata/writers.sh as a job of the guest, and returns when each writer has sent a record.
// The job has a scope of its own name.
func (tm *team) startWriters(job, runFlags string, delay time.Duration) {
	tm.t.Helper()
	tm.guest.mustRun("start_job %s %s %s -- bash /test/writers.sh %s %s %d %d %d %g",
		guestNode, job, runFlags, job, hostAddress, tm.records.linePort, tm.records.httpPort, tm.records.udpPort, delay.Seconds())
	tm.records.awaitRecords(job, 1)
}

// endWriters requires that no write of the job has failed.
func (tm *team) endWriters(job string) {
	tm.t.Helper()
	tm.guest.mustRun("touch /tmp/%s.end; await_job %s", job, job)
}

// runSuccessor runs a job on the second runner, which writes one record under the scope of an earlier job.
func (tm *team) runSuccessor(job string, runFlags ...string) (code int, output string) {
	const script = `exec 3<>"/dev/tcp/127.0.0.1/$1" && echo "$0 successor" >&3 && read -r -u 3`
	args := append([]string{"run", "--confine", "--scope", scopeOf(job)}, runFlags...)
	args = append(args, "--", "bash", "-c", script, job, strconv.Itoa(tm.records.linePort))
	return tm.RunAsJob(tm.next, args...)
}

func scopeOf(job string) string { return "acme/environment:" + job }
