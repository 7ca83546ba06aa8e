package portguard

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type Config struct {
	Dir   string // for the inventory, and one file for each device; it is made when it is needed
	Holds *gate.Gate
	// ListDevicePaths asks the authority for the paths of each device that this node may hold, by scope.
	ListDevicePaths func(context.Context) (map[string][]string, error)
	Clock           clock.Clock
	Log             *zap.Logger
}

// Guard looks after the ports of one node. It is safe for concurrent use.
type Guard struct {
	cfg       Config
	inventory inventory
	runs      sync.Map // its keys are the *confinedRun that follow the ports
	logged    sync.Map // its keys are the warnings that the log has

	mu      sync.Mutex // held while a record is read or replaced
	records map[scope.Scope]grantRecord
}

func New(cfg Config) *Guard {
	g := &Guard{cfg: cfg, records: map[scope.Scope]grantRecord{}}
	g.inventory.paths = g.readStoredInventory()
	return g
}

// Prepare notes who has the ports of a granted device open, and lets the confined jobs update their covers. Call
// it before the caller learns of the grant. It returns a warning for the caller, or "".
func (g *Guard) Prepare(ctx context.Context, t ownership.Term, callerPID int) (warning string) {
	paths := slices.DeleteFunc(t.Grant.Labels.Paths(), func(path string) bool { return !ports.MayNamePort(path) })
	if len(paths) == 0 {
		return ""
	}
	caller, _ := observe.Identify(callerPID) // one that cannot be read matches no user of a port
	record := g.loadRecord(t.Scope)
	if record.Lease != t.Lease {
		g.refreshInventory(ctx, 0)
		record = g.newRecord(t, paths, caller, record)
	}
	isKnownCaller := caller.PID != 0 && slices.Contains(record.Callers, caller) // as when its hold is confirmed after an outage
	if isKnownCaller || !g.cfg.Holds.Term(t.Key).State.IsHeld() {
		return ""
	}
	g.storeRecord(t.Scope, record, caller)
	g.updateRuns()
	if path := g.awaitUncovered(ctx, paths, callerPID); path != "" {
		return "the job cannot open " + path + ", because the confined run around it has not removed its cover. Acquire the device before that run starts"
	}
	present := slices.DeleteFunc(slices.Clone(record.Paths), ports.IsAbsent)
	warning = describeBlindness(present, t.UID, callerPID)
	if warning != "" {
		g.warnOnce(warning, zap.Stringer("scope", t.Scope))
	}
	return warning
}

// newRecord keeps the residents of the former lease while a port is absent, because they will open it again.
func (g *Guard) newRecord(t ownership.Term, paths []string, caller observe.Process, former grantRecord) grantRecord {
	record := grantRecord{Lease: t.Lease, Paths: paths}
	devices := g.listDevices()
	if devices == nil {
		return record
	}
	devices[t.Scope.String()] = paths
	record.Paths = ports.DropSharedPaths(devices)[t.Scope.String()]
	for _, path := range record.Paths {
		if ports.IsAbsent(path) {
			record.Residents = slices.Clone(former.Residents)
			g.warnOfAbsence(t.Scope, path)
		}
	}
	users, err := ports.FindUsers(record.Paths)
	record.IsComplete = err == nil
	for _, u := range users {
		if u.Process != caller && !slices.Contains(record.Residents, u.Command) {
			record.Residents = append(record.Residents, u.Command)
			g.cfg.Log.Info("the port is open before its grant, so this command will not delay the release",
				zap.Stringer("scope", t.Scope), zap.String("port", u.Port), zap.Int("pid", u.PID), zap.String("command", u.Name()))
		}
	}
	return record
}

func (g *Guard) warnOfAbsence(device scope.Scope, path string) {
	if strings.HasPrefix(path, "/dev/") { // any other path is seldom meant as a port
		g.warnOnce("the sidecar does not see "+path+", so it cannot tell who has that port open. If the device is plugged in here, "+
			"let the sidecar see it: under systemd, add the drop-in devices.conf", zap.Stringer("scope", device))
	}
}

// describeBlindness says why the processes of a holder cannot be inspected. It returns "" if they can.
func describeBlindness(paths []string, holderUID uint32, callerPID int) string {
	const text = "the sidecar cannot see whether this job leaves %s open, so the next job may get the device too early: %s"
	ownUID := os.Geteuid()
	switch {
	case len(paths) == 0:
		return ""
	case callerPID == 0:
		return fmt.Sprintf(text, paths[0], "the job is outside its PID namespace. Let them share one")
	case ownUID != 0 && uint32(ownUID) != holderUID:
		return fmt.Sprintf(text, paths[0], "the job runs as another user. Run both as the same user")
	case observe.DeniesInspection(callerPID):
		return fmt.Sprintf(text, paths[0], "the job has another primary group, or further capabilities. Give both the same primary group")
	}
	return ""
}

// warnOnce is for conditions that each job would meet again.
func (g *Guard) warnOnce(text string, fields ...zap.Field) {
	if _, isLogged := g.logged.LoadOrStore(text, nil); !isLogged {
		g.cfg.Log.Warn(text, fields...)
	}
}

// Search returns the processes that keep a device from its next holder, ordered by pid. It kills those that
// provably belong to the former holder, if the search allows it. It can block.
func (g *Guard) Search(s node.PortSearch) []node.Survivor {
	record := g.loadRecord(s.Scope)
	if record.Lease != s.Lease { // as after an upgrade during the lease
		record = grantRecord{Lease: s.Lease, Paths: s.Labels.Paths()}
	}
	if !slices.ContainsFunc(record.Paths, ports.MayNamePort) {
		return nil
	}
	if found := g.searchOnce(s, record); len(found) > 0 {
		return found
	}
	// A confined job that goes on must not open the port after the last pass. Two passes are needed anyway: one
	// misses the child of a process that forks and ends meanwhile.
	g.updateRuns()
	return g.searchOnce(s, record)
}

func (g *Guard) searchOnce(s node.PortSearch, record grantRecord) (found []node.Survivor) {
	users, err := ports.FindUsers(record.Paths)
	if err != nil {
		return []node.Survivor{{}}
	}
	for _, u := range users {
		verdict := record.judgeUser(u)
		if verdict == ignore {
			continue
		}
		name := safetext.Visible(u.Name())
		found = append(found, node.Survivor{Process: node.Process(u.Process), Name: name, Port: u.Port})
		if verdict == kill && s.MayKill && u.Kill() == nil { // the next search shows what is left
			g.cfg.Log.Warn("killed a process of an ended lease, because it still had the port open",
				zap.Stringer("scope", s.Scope), zap.String("port", u.Port), zap.Int("pid", u.PID), zap.String("command", name))
		}
	}
	return found
}
