package slowness_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/proctree"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// incident is a row of the table of health.
type incident struct {
	name string
	via  route
	disk disk
	// begin returns when the part is broken, with the function that repairs it.
	begin  func(*scene) (repair func())
	length time.Duration
	// broken are the parts that a view may blame.
	broken []part
	harm   harm
	// restartCause must stay in the runner's health after the repair. It is empty if the sidecar has no unclean end.
	restartCause string
	// condition must be the runner's health at some time. It is empty if any finding will do.
	condition nodehealth.Condition
	// fadesSlowly is true if the finding outlasts the repair by faultShownFor. That of a restartCause always does.
	fadesSlowly bool
	// buildPrograms is nil if the row runs the shipped programs.
	buildPrograms func(t *testing.T, bin string) (dir string)
	// isInShortForm is true if the row also runs without LONG=1, for at most shortLength.
	isInShortForm bool
}

// harm says what an incident does to jobs, and so what the views must say.
type harm int

const (
	noHarm            harm = iota // each job succeeds, so no view has to name anything
	sparesRunningJobs             // the jobs that run succeed, but the views must name the part
	failsJobs                     // jobs of the first runner fail
	stopsGrants                   // the store keeps new jobs from starting
	stopsAuthority                // no replica responds
)

const (
	// shortLength lets the views name a part, but is too short for a page.
	shortLength = nameWithin + 2*time.Second
	pageLength  = pageWithin + 5*time.Second
)

// incidents begins with the rows that take longest to clear, because only some run at once.
var incidents = []incident{
	{
		name:         "power-cut",
		via:          byRelay,
		begin:        (*scene).cutPower,
		length:       40 * time.Second,
		broken:       []part{runnerPart},
		harm:         failsJobs,
		restartCause: "reboot",
	},
	{
		name:         "sidecar-stalled",
		begin:        (*scene).stallSidecar,
		length:       20 * time.Second,
		broken:       []part{runnerPart},
		harm:         failsJobs,
		restartCause: "stall",
	},
	{
		name:          "sidecar-killed",
		begin:         (*scene).killSidecar,
		length:        time.Second / 2, // RestartSec of the unit
		broken:        []part{runnerPart},
		harm:          failsJobs,
		restartCause:  "crash",
		isInShortForm: true,
	},
	{
		name:   "slow-postgres-syncs",
		disk:   postgresDisk,
		begin:  (*scene).delaySyncs,
		length: 170 * time.Second,
		broken: []part{storePart},
		harm:   stopsGrants,
	},
	{
		name:   "both-replicas-frozen-150s",
		begin:  func(s *scene) func() { return s.freezeReplicas(s.replicas[:]) },
		length: 150 * time.Second,
		broken: []part{replicaPart},
		harm:   stopsAuthority,
	},
	{
		name:          "full-postgres-disk",
		begin:         (*scene).fillPostgresDisk,
		length:        pageLength,
		broken:        []part{storePart},
		harm:          stopsGrants,
		isInShortForm: true,
	},
	{
		name:          "read-only-database",
		begin:         (*scene).makeDatabaseReadOnly,
		length:        pageLength,
		broken:        []part{storePart},
		harm:          stopsGrants,
		isInShortForm: true,
	},
	{
		name:          "table-lock",
		begin:         (*scene).lockScopeTable,
		length:        pageLength,
		broken:        []part{storePart},
		harm:          stopsGrants,
		isInShortForm: true,
	},
	{
		// The replica cannot tell whether the store is down, or only its own way to it.
		name:          "replica-loses-database",
		via:           bySharedName,
		begin:         (*scene).refuseFirstReplica,
		length:        slowTime,
		broken:        []part{replicaPart, storePart},
		isInShortForm: true,
	},
	{
		name:   "runner-never-returns",
		via:    byRelay,
		begin:  (*scene).loseRunner,
		length: slowTime,
		broken: []part{runnerPart},
		harm:   failsJobs,
	},
	{
		name:   "both-replicas-frozen-65s",
		begin:  func(s *scene) func() { return s.freezeReplicas(s.replicas[:]) },
		length: 65 * time.Second,
		broken: []part{replicaPart},
		harm:   stopsAuthority,
	},
	{
		name:   "one-replica-frozen",
		begin:  func(s *scene) func() { return s.freezeReplicas(s.replicas[:1]) },
		length: stallTime,
		broken: []part{replicaPart},
	},
	{
		name:   "silent-first-name-server",
		begin:  (*scene).silenceFirstNameServer,
		length: stallTime,
	},
	{
		name:   "full-replica-disk",
		begin:  func(s *scene) func() { return s.fillDisk(s.replicas[0].dataDir()) },
		length: stallTime,
		broken: []part{replicaPart},
	},
	{
		name:   "full-runner-disk",
		begin:  (*scene).fillRunnerDisk,
		length: stallTime,
		broken: []part{runnerPart},
		harm:   failsJobs,
	},
	{
		name:   "orderly-reboot",
		begin:  (*scene).shutDownRunner,
		length: 40 * time.Second,
		broken: []part{runnerPart},
		harm:   failsJobs,
	},
}

// delaySyncs lets the commits queue up. The very first job can get its scope with one sync, and so does not wait.
func (s *scene) delaySyncs() (repair func()) {
	const delay = 2500 * time.Millisecond
	s.slowDisk.Delay(delay)
	waitUntil(s.t, s.began.Add(4*delay))
	return func() { s.slowDisk.Delay(0) }
}

func (s *scene) freezeReplicas(replicas []*replica) (repair func()) {
	for _, r := range replicas {
		require.NoError(s.t, r.process.Pause())
	}
	return func() {
		for _, r := range replicas {
			require.NoError(s.t, r.process.Resume())
		}
	}
}

// fillDisk first shrinks the disk, because it is in memory.
func (s *scene) fillDisk(dir string) (repair func()) {
	const room = 4 << 20
	var stat unix.Statfs_t
	require.NoError(s.t, unix.Statfs(dir, &stat))
	used := (stat.Blocks - stat.Bfree) * uint64(stat.Bsize)
	require.NoError(s.t, unix.Mount("", dir, "", unix.MS_REMOUNT, fmt.Sprint("size=", used+room)))
	require.ErrorIs(s.t, os.WriteFile(dir+"/filler", make([]byte, 2*room), 0o600), unix.ENOSPC)
	return func() { require.NoError(s.t, unix.Mount("", dir, "", unix.MS_REMOUNT, diskSize)) }
}

// fillPostgresDisk also uses up the room in the pages of the tables, by taking leases until one is not granted.
func (s *scene) fillPostgresDisk() (repair func()) {
	repair = s.fillDisk(postgresData)
	count := 0
	isFull := poll.Until(startTimeout, time.Millisecond, func() bool {
		count++
		s.began = time.Now()
		_, err := s.run(ciUser, "forgeyard", "acquire", "--scope", fmt.Sprint(scopePrefix, count), "--for", "1h")
		return err != nil
	})
	require.True(s.t, isFull, "grants do not fail")
	return repair
}

// fillRunnerDisk returns when a job has failed, because the files of the sidecar may have some room left.
func (s *scene) fillRunnerDisk() (repair func()) {
	repair = s.fillDisk(s.runner.dataDir())
	poll.Until(startTimeout, time.Second/4, func() bool { return len(s.listFailedJobs()) > 0 })
	s.began = time.Now()
	return repair
}

// lockScopeTable takes the lock of VACUUM FULL and ALTER TABLE.
func (s *scene) lockScopeTable() (repair func()) {
	ctx := s.t.Context()
	locker, err := pgx.Connect(ctx, s.postgres.URL("postgres"))
	require.NoError(s.t, err)
	_, err = locker.Exec(ctx, "BEGIN; LOCK TABLE scope")
	require.NoError(s.t, err)
	return func() { require.NoError(s.t, locker.Close(ctx)) }
}

// makeDatabaseReadOnly does what a managed server does when its disk is nearly full.
func (s *scene) makeDatabaseReadOnly() (repair func()) {
	ctx := s.t.Context()
	admin, err := pgx.Connect(ctx, s.postgres.URL("postgres"))
	require.NoError(s.t, err)
	setReadOnly := func(value string) {
		_, err := admin.Exec(ctx, "ALTER SYSTEM SET default_transaction_read_only = "+value)
		require.NoError(s.t, err)
		_, err = admin.Exec(ctx, "SELECT pg_reload_conf()")
		require.NoError(s.t, err)
	}
	setReadOnly("on")
	return func() {
		setReadOnly("off")
		require.NoError(s.t, admin.Close(ctx))
	}
}

func (s *scene) refuseFirstReplica() (repair func()) {
	link := s.replicas[0].databaseLink
	link.Refuse()
	return link.Heal
}

// silenceFirstNameServer also restarts the replicas, because only a new connection needs a lookup.
func (s *scene) silenceFirstNameServer() (repair func()) {
	s.names.setDelay(everyHost, time.Minute)
	for _, r := range s.replicas {
		s.restartReplica(r)
	}
	require.Positive(s.t, s.names.countDelayed())
	s.began = time.Now()
	return func() { s.names.setDelay(everyHost, 0) }
}

// cutPower kills all processes of the runner. The relay holds a heartbeat, and so the close that follows it.
func (s *scene) cutPower() (repair func()) {
	slowLink{s.nodeLink}.setDelay(stall)
	require.True(s.t, poll.Until(waitTimeout, time.Second/10, func() bool { return s.nodeLink.Spoiled() > 0 }))
	pids := []int{s.runner.sidecar.PID()}
	for _, job := range s.jobs.running {
		pids = append(pids, job.PID())
		pids = append(pids, proctree.ListDescendants(job.PID())...)
	}
	// All stop first, so that none reacts to the end of another.
	for _, signal := range []unix.Signal{unix.SIGSTOP, unix.SIGKILL} {
		for _, pid := range pids {
			_ = unix.Kill(pid, signal) // a step of a job may have ended
		}
	}
	return func() {
		s.nodeLink.Cut()
		s.nodeLink.Heal()
		s.bootRunner(s.runner)
	}
}

// loseRunner is repaired by the removal of the node, as an autoscaler would do it.
func (s *scene) loseRunner() (repair func()) {
	s.cutPower()
	return func() {
		s.mustRun(rootUser, "forgeyard", "nodes", "remove", runnerName, "--reason", "the machine is gone")
	}
}

// shutDownRunner stops the jobs before the sidecar, as the order of the units does.
func (s *scene) shutDownRunner() (repair func()) {
	for _, job := range s.jobs.running {
		s.terminate(job)
	}
	s.terminate(s.runner.sidecar)
	return func() { s.bootRunner(s.runner) }
}

// stallSidecar relies on the open connection of a job, for which the sidecar has armed its kill timer.
func (s *scene) stallSidecar() (repair func()) {
	require.NoError(s.t, s.runner.sidecar.Pause())
	return func() {
		require.True(s.t, awaitEnd(s.runner.sidecar), "the kill timer has not ended the sidecar")
		s.startSidecarOf(s.runner)
	}
}

func (s *scene) killSidecar() (repair func()) {
	require.NoError(s.t, s.runner.sidecar.Kill())
	return func() { s.startSidecarOf(s.runner) }
}
