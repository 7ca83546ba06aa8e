package slowness_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/relay"
)

const (
	runnerName    = "runner-1"
	bystanderName = "runner-2"
	// postgresData is the disk of a fleet's Postgres.
	postgresData = "/run/postgres"
	diskSize     = "size=1g"
)

// route says how the first runner reaches the authority.
type route int

const (
	byBothNames  route = iota // it lists each replica
	bySharedName              // it has one name with the addresses of both
	byRelay                   // it reaches the first replica through team.nodeLink
)

// fleet is a team with Postgres, two replicas, two runners and Prometheus. Both runners begin at the first replica,
// so the second one has no work of its own to judge the store by.
type fleet struct {
	*team
	replicas [2]*replica
	// runner has the jobs of the type jobs.
	runner *runner
	// bystander is never broken, and always holds a lease.
	bystander    *runner
	bystanderJob *cluster.Process
}

type replica struct {
	name         string
	ip           string
	databaseLink *relay.Relay
	process      *cluster.Process
}

func (r *replica) dataDir() string      { return "/run/" + r.name }
func (r *replica) configFile() string   { return configDir + "/" + r.name + ".yaml" }
func (r *replica) operatorFile() string { return configDir + "/operator-" + r.name + ".yaml" }
func (r *replica) opsAddress() string   { return r.ip + ":7402" }

type runner struct {
	name       string
	opsAddress string
	sidecar    *cluster.Process
}

func (r *runner) dataDir() string    { return "/run/" + r.name }
func (r *runner) configFile() string { return r.dataDir() + "/sidecar.yaml" }
func (r *runner) socket() string     { return r.dataDir() + "/sidecar/sidecar.sock" }
func (r *runner) bootIDFile() string { return "/run/boot-id-" + r.name }

func startFleet(t *testing.T, bin string, via route, slow disk) *fleet {
	// Linux can share CPU time by session, and each process of Postgres has its own. In one common session, the
	// programs of all fleets would starve on a busy machine.
	_, err := unix.Setsid()
	require.NoError(t, err)
	unlock := lockSetup(t)
	defer unlock()

	f := &fleet{team: prepareTeam(t, bin)}
	f.mountDisk(postgresData, rootUser)
	usualTempDir := os.TempDir()
	t.Setenv("TMPDIR", postgresData)
	store := f.startPostgres(slow == postgresDisk)
	t.Setenv("TMPDIR", usualTempDir)

	hosts := strings.Join([]string{authorityHost, secondHost, sharedHost, "127.0.0.1", "127.0.0.2"}, ",")
	f.mustRun(rootUser, "forgeyard-authority", "init", "--host", hosts, "--store", store, "--reopen-after", "5m")
	f.replicas[0] = f.configureReplica("replica-1", "127.0.0.1", f.databaseLink)
	f.replicas[1] = f.configureReplica("replica-2", "127.0.0.2", f.startRelay(f.postgres.Port))
	f.mustRun(authorityUser, "forgeyard-authority", "migrate", "-c", f.replicas[0].configFile())
	f.startReplica(f.replicas[0])
	f.nodeLink = f.startRelay(7400)

	f.runner = f.joinRunner(runnerName, "127.0.0.1:7410", via)
	f.bystander = f.joinRunner(bystanderName, "127.0.0.1:7411", byBothNames)
	t.Setenv("FORGEYARD_SOCKET", f.runner.socket())
	f.bystanderJob = f.startRun(f.bystander, "bystander", "--wait", "30m", "--", "sleep", "infinity")
	f.startReplica(f.replicas[1])
	f.startPrometheus()
	return f
}

// lockSetup lets one fleet start at a time. Many at once overload the machine, and their views rightly say so.
func lockSetup(t *testing.T) (unlock func()) {
	dir, err := os.Open(os.Getenv(envResults))
	require.NoError(t, err)
	require.NoError(t, unix.Flock(int(dir.Fd()), unix.LOCK_EX))
	return func() { dir.Close() }
}

func (f *fleet) mountDisk(dir string, owner uint32) {
	require.NoError(f.t, os.Mkdir(dir, 0o755))
	require.NoError(f.t, unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("%s,mode=755,uid=%d", diskSize, owner)))
}

// copyWithChanges takes pairs of an old and a new text.
func (f *fleet) copyWithChanges(from, to string, changes ...string) {
	text, err := os.ReadFile(from)
	require.NoError(f.t, err)
	for pair := range slices.Chunk(changes, 2) {
		require.Contains(f.t, string(text), pair[0])
	}
	changed := strings.NewReplacer(changes...).Replace(string(text))
	require.NoError(f.t, os.WriteFile(to, []byte(changed), 0o644))
}

func (f *fleet) configureReplica(name, ip string, databaseLink *relay.Relay) *replica {
	r := &replica{name: name, ip: ip, databaseLink: databaseLink}
	f.mountDisk(r.dataDir(), authorityUser)
	f.copyWithChanges(configDir+"/authority.yaml", r.configFile(),
		"0.0.0.0", ip,
		"127.0.0.1:7402", r.opsAddress(),
		authorityData+"/memory", r.dataDir(),
		f.formatStoreURL(f.databaseLink), f.formatStoreURL(databaseLink))
	operator := fmt.Sprintf("address: %s:7401\nca: %s/ca.pem\ntoken_file: %[2]s/admin.token\n", ip, configDir)
	require.NoError(f.t, os.WriteFile(r.operatorFile(), []byte(operator), 0o600))
	return r
}

func (f *fleet) startReplica(r *replica) {
	r.process = f.start(r.name, authorityUser, "forgeyard-authority", "serve", "-c", r.configFile())
	f.awaitSuccess(r.process, "curl", "-fsS", "http://"+r.opsAddress()+"/readyz")
}

func (f *fleet) restartReplica(r *replica) {
	f.terminate(r.process)
	f.startReplica(r)
}

// joinScript takes the directory, the address of the ops port, and flags of `init`.
const joinScript = `
dir=$0 ops=$1
shift
forgeyard token create --tenant acme |
	forgeyard-sidecar init --dir "$dir" --ca-file ` + configDir + `/ca.pem --provider all='connect://*' "$@"
echo "ops: {listen: '$ops'}" >>"$dir/sidecar.yaml"
chown -R ci: "$dir"`

func (f *fleet) joinRunner(name, opsAddress string, via route) *runner {
	r := &runner{name: name, opsAddress: opsAddress}
	f.mountDisk(r.dataDir(), rootUser)
	args := []string{"-ec", joinScript, r.dataDir(), opsAddress, "--node", name}
	switch via {
	case byBothNames:
		args = append(args, "--authority", authorityHost+","+secondHost)
	case bySharedName:
		args = append(args, "--authority", sharedHost)
	case byRelay:
		args = append(args, "--authority", authorityHost, "--ports", f.portOf(f.nodeLink)+",7401")
	}
	f.mustRun(rootUser, "sh", args...)
	f.bootRunner(r)
	return r
}

// bootRunner starts the sidecar with a new boot id.
func (f *fleet) bootRunner(r *runner) {
	f.copyWithChanges("/proc/sys/kernel/random/uuid", r.bootIDFile())
	f.startSidecarOf(r)
}

func (f *fleet) startSidecarOf(r *runner) {
	f.startSidecarProcess(r)
	f.awaitSuccess(r.sidecar, "forgeyard", "--socket", r.socket(), "sidecar", "status", "--wait", "10s")
}

func (f *fleet) startSidecarProcess(r *runner) {
	const script = `mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"`
	withBootID := []string{"--mount", "sh", "-ec", script, r.bootIDFile()}
	r.sidecar = f.start(r.name, rootUser, "unshare", append(withBootID, f.formatSidecar(r.configFile())...)...)
}

// startRun starts `forgeyard run` on the scope of that name.
func (f *fleet) startRun(r *runner, name string, args ...string) *cluster.Process {
	run := []string{"run", "--socket", r.socket(), "--scope", scopePrefix + name}
	return f.start(name, ciUser, "forgeyard", append(run, args...)...)
}

// terminate sends SIGTERM, and waits for the end of the process.
func (f *fleet) terminate(p *cluster.Process) {
	ctx, cancel := context.WithTimeout(f.t.Context(), startTimeout)
	defer cancel()
	require.NoError(f.t, p.Terminate(ctx))
}

func hasSucceeded(p *cluster.Process) bool { return hasEnded(p) && p.Err() == nil }

func hasFailed(p *cluster.Process) bool { return hasEnded(p) && p.Err() != nil }

// awaitEnd reports whether the process has ended within waitTimeout.
func awaitEnd(p *cluster.Process) bool {
	return poll.Until(waitTimeout, time.Second/10, func() bool { return hasEnded(p) })
}
