package runners_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/internal/slowdisk"
	"github.com/forgeyard/concurrency/shared/lease"
)

// This file has the incidents that a healthy job with the hidden job of 0.9 outlasts. They happen during its locked
// line, because a `forgeyard run` would keep the lease by itself.

// incidentTime is longer than longestAfterlife, and shorter than the grace of a session.
const incidentTime = time.Minute

func listIncidents() []scenario {
	rows := []scenario{
		{"stop-and-start-beside-a-container", outlastLostSocket},
		{"slow-disk", outlastSlowDisk},
		{"upgrade/of-everything", outlastUpgrade},
		{"upgrade/of-the-sidecar-last", outlastUpgradeOfSidecar},
	}
	for _, on := range []executor{packagedShell, docker} {
		for name, incident := range map[string]func(*deployment){
			"outage":                    (*deployment).cutOffAuthority,
			"restart-of-a-busy-sidecar": (*deployment).restartBusySidecar,
			"stopped-sidecar":           (*deployment).stopSidecarForAWhile,
			"rollback":                  (*deployment).rollBackRunner,
		} {
			rows = append(rows, scenario{name + "/" + on.name, func(t *testing.T, ready func()) {
				d := newDeploymentOfOwnTeam(t)
				d.startPipeline(on, d.readDefaultHiddenJob())
				d.requireOutlasts(incident, ready)
			}})
		}
		rows = append(rows, scenario{"outage-during-the-release/" + on.name, func(t *testing.T, ready func()) {
			newDeploymentOfOwnTeam(t).releaseDuringOutage(on, ready)
		}})
	}
	return rows
}

// requireOutlasts lets the job work on after the incident, for as long as a lease would last without renewals.
func (d *deployment) requireOutlasts(incident func(*deployment), ready func()) {
	d.t.Helper()
	next := d.queueNextJobDuring(build)
	ready()

	incident(d)
	d.awaitWork(build, longestAfterlife)
	d.letFinish(build, deploy)

	d.requireOwnRelease(next, "success")
}

func (d *deployment) cutOffAuthority() {
	d.team.link.Refuse()
	d.awaitWork(build, incidentTime)
	d.team.link.Heal()
}

// startBystander starts a job on the same runner. It has another scope, and works until the end of the test.
func (d *deployment) startBystander(script string) *deployment {
	other := d.team.newDeployment(d.t)
	other.start(d.team.Forgeyard(), "run", "--confine", "--scope", other.scope, "--", "bash", "-ec", script)
	return other
}

// restartBusySidecar lets the sidecar wait for a connection that stays open.
func (d *deployment) restartBusySidecar() {
	d.startBystander(`exec 3<>"/dev/tcp/${SERVER/://}"; echo v41 >&3; ./deploy.sh`).awaitScript(deploy)
	require.NoError(d.t, d.team.runner.Terminate(d.t.Context()))
	require.NoError(d.t, d.team.runner.Restart(d.t.Context()))
}

func (d *deployment) stopSidecarForAWhile() {
	require.NoError(d.t, d.team.runner.Stop())
	d.awaitWork(build, incidentTime)
	require.NoError(d.t, d.team.runner.Restart(d.t.Context()))
}

func (d *deployment) restartSidecar() {
	require.NoError(d.t, d.team.runner.Stop())
	require.NoError(d.t, d.team.runner.Restart(d.t.Context()))
}

func (d *deployment) rollBackRunner() {
	d.team.install(d.t, previousRelease)
	d.restartSidecar()
}

// upgradeAuthority also replaces the command of the jobs, as a package does before its sidecar is restarted.
func (d *deployment) upgradeAuthority() {
	d.team.install(d.t, thisRelease)
	require.NoError(d.t, d.team.Authority.Stop())
	require.NoError(d.t, d.team.Authority.Restart(d.t.Context()))
}

func outlastUpgrade(t *testing.T, ready func()) {
	d := newTeam(t, previousRelease).withRunner(t, installedSidecar()).newDeployment(t)
	d.startPipeline(packagedShell, d.readPrintedJob(hiddenJob))
	upgrade := func(d *deployment) {
		d.upgradeAuthority()
		d.restartSidecar()
	}
	d.requireOutlasts(upgrade, ready)
}

// The job starts with the new command, at a sidecar of the previous release.
func outlastUpgradeOfSidecar(t *testing.T, ready func()) {
	d := newTeam(t, previousRelease).withRunner(t, installedSidecar()).newDeployment(t)
	d.upgradeAuthority()
	d.startPipeline(docker, d.readPrintedJob(hiddenJob))
	d.requireOutlasts((*deployment).restartSidecar, ready)
}

// The request of another job makes the sidecar wait for its disk.
func outlastSlowDisk(t *testing.T, ready func()) {
	ready()
	if !ownnet.Enter(t) { // for a mount that the machine does not see
		return
	}
	m := newTeam(t, thisRelease)
	config := installedSidecar()
	config.Node = "slow"
	dataDir := filepath.Join(m.Dir, config.Node)
	require.NoError(t, os.Mkdir(dataDir, 0o700))
	disk, err := slowdisk.Mount(shortdir.New(t), dataDir)
	require.NoError(t, err)
	t.Cleanup(disk.Unmount)
	d := m.withRunner(t, config).newDeployment(t)
	d.startPipeline(packagedShell, d.readDefaultHiddenJob())

	stallDisk := func(d *deployment) {
		disk.Delay(incidentTime)
		d.startBystander("./deploy.sh")
		d.awaitWork(build, incidentTime)
		disk.Delay(0)
		require.NotZero(t, disk.Delayed())
	}
	d.requireOutlasts(stallDisk, ready)
}

// Under systemd a stop deletes the folder of the socket, and a running container keeps the deleted one.
func outlastLostSocket(t *testing.T, ready func()) {
	m := newTeam(t, thisRelease)
	folder := filepath.Join(m.Dir, "run")
	const createFolder = `install -d -o ` + jobUser + ` -m 700 "$1"`
	runShell(t, createFolder, folder)
	config := installedSidecar()
	config.More = keys{"local": keys{"socket": folder + "/sidecar.sock"}}
	d := m.withRunner(t, config).newDeployment(t)
	mounted := shortdir.New(t)
	d.env = append(d.env, "FORGEYARD_SOCKET="+mounted+"/sidecar.sock")
	d.startPipeline(docker.with("-volume="+folder+":"+mounted), d.readDefaultHiddenJob())
	next := d.queueNextJobDuring(build)
	ready()

	require.NoError(t, d.team.runner.Stop())
	require.NoError(t, os.RemoveAll(folder))
	runShell(t, createFolder, folder)
	require.NoError(t, d.team.runner.Restart(t.Context()))
	d.awaitWork(build, incidentTime)
	freezes := freeze.StartWatcher(t.Context())
	d.signal(dropJob)

	d.requireNextJobFollows(next, build)
	ended := d.requireOneLease()
	require.EqualValues(t, lease.CallerGone, ended.GetEndReason())
	require.Positive(t, d.measureAfterlife(ended), "the lease has ended before its job")
	require.LessOrEqual(t, d.measureAfterlife(ended), longestAfterlife+freezes.MeasureLongest())
}

// releaseDuringOutage begins the outage in the last line of the script. Nothing renews the lease after that line.
func (d *deployment) releaseDuringOutage(on executor, ready func()) {
	d.letFinish(build, deploy)
	d.startPipeline(on, d.readDefaultHiddenJob()+"    - ./cleanup.sh\n")
	next := d.queueNextJobDuring(cleanUp)
	bystander := d.team.newDeployment(d.t) // it has no lease, and its work measures the outage
	bystander.start("./build.sh")
	ready()

	d.team.link.Refuse()
	d.letFinish(cleanUp)
	bystander.awaitWork(build, incidentTime)
	d.team.link.Heal()

	d.requireOwnRelease(next, "success")
}
