package chaos_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/internal/proctree"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// reach says which jobs a fault may affect.
type reach int

const (
	oneJob    reach = iota // its victim
	oneRunner              // those of its victim's runner
	everyJob
)

// span is the range of a fault's duration.
type span struct{ least, most time.Duration }

var (
	shortOutage = span{time.Second, teamTTL + teamGrace*2/5} // ends well within the grace
	longOutage  = span{teamTTL, teamTTL + teamGrace + 8*time.Second}
	// pastExpiry leaves a successor the time to write.
	pastExpiry = span{teamTTL + 6*time.Second, teamTTL + 10*time.Second}
)

// faultKind is one way to disturb a team.
type faultKind struct {
	name   string
	weight int
	reach  reach
	isMild bool // the manual says that jobs outlast it
	lasts  span
	inject func(*injection) error
}

var faultKinds = []faultKind{
	{name: "sidecar-reload", weight: 3, reach: oneRunner, isMild: true, inject: (*injection).reloadSidecar},
	{name: "sidecar-restart", weight: 4, reach: oneRunner, isMild: true, inject: (*injection).restartSidecar},
	{name: "sidecar-short-pause", weight: 1, reach: oneRunner, isMild: true, lasts: span{200 * time.Millisecond, teamTTL / 4}, inject: (*injection).pauseSidecar},
	{name: "short-partition", weight: 3, reach: oneRunner, isMild: true, lasts: shortOutage, inject: (*injection).partitionRunner},
	{name: "authority-restart", weight: 2, reach: everyJob, isMild: true, inject: (*injection).restartAuthority},
	{name: "authority-kill", weight: 2, reach: everyJob, isMild: true, lasts: shortOutage, inject: (*injection).killAuthority},
	{name: "authority-pause", weight: 2, reach: everyJob, isMild: true, lasts: shortOutage, inject: (*injection).pauseAuthority},

	{name: "cancel", weight: 4, reach: oneJob, inject: (*injection).cancelRun},
	{name: "jenkins-abort", weight: 4, reach: oneJob, inject: (*injection).abortRun},
	{name: "run-kill", weight: 2, reach: oneJob, inject: (*injection).killRun},
	{name: "command-kill", weight: 1, reach: oneJob, inject: (*injection).killCommand},
	{name: "force-release", weight: 3, reach: oneJob, inject: withForce((*injection).changeNothing)},
	{name: "run-pause", weight: 1, reach: oneJob, lasts: shortOutage, inject: (*injection).pauseRun},
	{name: "run-pause+force", weight: 2, reach: oneJob, lasts: pastExpiry, inject: withForce((*injection).pauseRun)},

	{name: "sidecar-crash", weight: 2, reach: oneRunner, inject: (*injection).killSidecar},
	{name: "sidecar-kill", weight: 1, reach: oneRunner, lasts: shortOutage, inject: (*injection).killSidecar},
	{name: "sidecar-long-pause", weight: 1, reach: oneRunner, lasts: longOutage, inject: (*injection).pauseSidecar},
	{name: "machine-pause", weight: 1, reach: oneRunner, lasts: longOutage, inject: (*injection).pauseMachine},
	{name: "machine-pause+force", weight: 3, reach: oneRunner, lasts: pastExpiry, inject: withForce((*injection).pauseMachine)},
	{name: "machine-crash", weight: 1, reach: oneRunner, lasts: shortOutage, inject: (*injection).crashMachine},
	{name: "machine-loss", weight: 2, reach: oneRunner, lasts: shortOutage, inject: (*injection).replaceMachine},
	{name: "long-partition", weight: 1, reach: oneRunner, lasts: longOutage, inject: (*injection).partitionRunner},
	{name: "partition+force", weight: 2, reach: oneRunner, lasts: pastExpiry, inject: withForce((*injection).partitionRunner)},
	{name: "restore", weight: 1, reach: everyJob, lasts: span{2 * time.Second, 8 * time.Second}, inject: (*injection).restoreAuthority},
}

// injection is a fault that has found its victim.
type injection struct {
	plannedFault
	team   *team
	rng    *rand.Rand
	victim *runningJob
	start  scriptStart // of the victim
	forces bool        // an operator ends the victim's lease meanwhile
}

func withForce(inject func(*injection) error) func(*injection) error {
	return func(in *injection) error {
		in.forces = true
		return inject(in)
	}
}

// letLast returns when the fault should end.
func (in *injection) letLast() {
	over := time.After(in.duration)
	if in.forces {
		in.forceRelease()
	}
	<-over
}

// forceRelease is rejected if the lease has ended meanwhile, or the authority is down.
func (in *injection) forceRelease() {
	epoch, err := in.findVictimEpoch()
	if err != nil {
		in.team.events.Printf("no force release of %s: %v", in.victim.name, err)
		return
	}
	out, err := in.team.run("forgeyard", "force-release", in.victim.scope, "--epoch", fmt.Sprint(epoch), "--reason", "a test")
	in.team.events.Printf("force release of %s: %q, error: %v", in.victim.name, out, err)
}

// findVictimEpoch asks the authority for the epoch of a test, because its script does not learn it.
func (in *injection) findVictimEpoch() (uint64, error) {
	if !in.victim.isTest {
		return in.start.epoch, nil
	}
	list := &pb.ListLeasesResponse{}
	if err := in.team.query("leases", list); err != nil {
		return 0, err
	}
	for _, row := range list.GetLeases() {
		l := row.GetLease()
		if l.GetScope() == in.victim.scope && l.GetOrigin().GetBy() == in.victim.name {
			return l.GetEpoch(), nil
		}
	}
	return 0, errors.New("its lease has ended")
}

// changeNothing is for a force release without another fault.
func (in *injection) changeNothing() error {
	in.letLast()
	return nil
}

func (in *injection) cancelRun() error {
	signalAll(pick(in.rng, []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP}), in.victim.run.PID())
	return nil
}

func (in *injection) abortRun() error {
	proctree.AbortAsJenkins(in.victim.run.PID())
	return nil
}

func (in *injection) killRun() error {
	signalAll(syscall.SIGKILL, in.victim.run.PID())
	return nil
}

func (in *injection) killCommand() error {
	signalAll(syscall.SIGKILL, in.start.pid)
	return nil
}

func (in *injection) pauseRun() error       { return in.pauseProcess(in.victim.run.PID()) }
func (in *injection) pauseSidecar() error   { return in.pauseProcess(in.victim.machine.sidecar.pid()) }
func (in *injection) pauseAuthority() error { return in.pauseProcess(in.team.authority.pid()) }

func (in *injection) pauseProcess(pid int) error {
	signalAll(syscall.SIGSTOP, pid)
	in.letLast()
	signalAll(syscall.SIGCONT, pid)
	return nil
}

// pauseMachine mostly lets the scripts continue a second before Forgeyard does, so that only the fence stops them.
func (in *injection) pauseMachine() error {
	pids := in.victim.machine.listProcesses()
	signalAll(syscall.SIGSTOP, pids...)
	in.letLast()
	if in.rng.IntN(10) < 7 {
		isOfForgeyard := func(pid int) bool { return processHas(pid, "comm", "forgeyard") }
		signalAll(syscall.SIGCONT, slices.DeleteFunc(slices.Clone(pids), isOfForgeyard)...)
		<-time.After(time.Second)
	}
	in.rng.Shuffle(len(pids), func(i, j int) { pids[i], pids[j] = pids[j], pids[i] })
	signalAll(syscall.SIGCONT, pids...)
	return nil
}

func (in *injection) restartSidecar() error {
	return in.stopService(in.victim.machine.sidecar, syscall.SIGTERM)
}

func (in *injection) killSidecar() error {
	return in.stopService(in.victim.machine.sidecar, syscall.SIGKILL)
}

func (in *injection) restartAuthority() error {
	return in.stopService(in.team.authority, syscall.SIGTERM)
}

func (in *injection) killAuthority() error { return in.stopService(in.team.authority, syscall.SIGKILL) }

func (in *injection) stopService(s *service, sig syscall.Signal) error {
	start := s.stop(sig)
	in.letLast()
	start()
	return nil
}

func (in *injection) crashMachine() error {
	start := in.victim.machine.sidecar.stop(syscall.SIGKILL)
	signalAll(syscall.SIGKILL, in.victim.machine.listProcesses()...)
	in.letLast()
	start()
	return nil
}

// replaceMachine loses a machine for good, with its disk. Its links go first, so that no server sees a close.
func (in *injection) replaceMachine() error {
	r := in.victim.machine
	r.replacement.Lock()
	defer r.replacement.Unlock()
	const unplug = `ip -netns "$0" link delete eth1; ip -netns "$0" link delete eth0; ip netns delete "$0"`
	if _, err := in.team.run("sh", "-ec", unplug, r.name); err != nil {
		return err
	}
	start := r.sidecar.stop(syscall.SIGKILL)
	defer start()
	r.killProcesses()
	in.letLast()
	return in.team.installMachine(r)
}

// partitionRunner leaves the runner its way to web1.
func (in *injection) partitionRunner() error {
	_, downErr := in.team.run("ip", "link", "set", in.victim.runner, "down")
	in.letLast()
	_, upErr := in.team.run("ip", "link", "set", in.victim.runner, "up")
	return errors.Join(downErr, upErr)
}

// reloadSidecar adds a provider that no job uses, or removes it again.
func (in *injection) reloadSidecar() error {
	r := in.victim.machine
	text, err := os.ReadFile(r.config())
	if err != nil {
		return err
	}
	var config map[string]any
	if err := yaml.Unmarshal(text, &config); err != nil {
		return err
	}
	providers := config["providers"].([]any)
	if len(providers) == 1 {
		config["providers"] = append(providers, map[string]any{"name": "db", "url": "tcp://" + webAddress + ":5432"})
	} else {
		config["providers"] = providers[:1]
	}
	text, err = yaml.Marshal(config)
	if err != nil {
		return err
	}
	if err := os.WriteFile(r.config(), text, 0o600); err != nil {
		return err
	}
	signalAll(syscall.SIGHUP, r.sidecar.pid())
	return nil
}

// restoreAuthority takes the steps of docs/operate/backup.md. It loses what has happened during its duration.
func (in *injection) restoreAuthority() error {
	const backup, store = "/run/backup.db", authorityDir + "/data/store"
	if _, err := in.team.run("forgeyard-authority", "backup", "-c", authorityConfig, backup); err != nil {
		return err
	}
	in.letLast()
	start := in.team.authority.stop(syscall.SIGKILL)
	_, err := in.team.run("sh", "-ec", `rm -r "$1"; install -D -m 600 "$0" "$1/authority.db"`, backup, store)
	start()
	<-time.After(pastExpiry.least) // the authority grants nothing until the lost leases have expired
	return err
}
