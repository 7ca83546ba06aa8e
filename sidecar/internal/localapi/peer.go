package localapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Peer is the calling process, as the kernel identifies it.
type Peer struct {
	observe.Process // its StartTime is read when it connected; 0: it was gone, or is not visible
	UID             uint32
	Name            string // of its program, read when it connected
	IsRelay         bool   // it relays the socket for the client, as ssh and socat do
}

type peerKey struct{}

// withPeerCredentials notes the peer of a fresh connection.
func withPeerCredentials(ctx context.Context, c net.Conn) context.Context {
	u, ok := c.(epipeIgnoringConn)
	if !ok {
		return ctx
	}
	p, err := delivery.Ask(u, readPeer)
	if err != nil {
		return ctx
	}
	return context.WithValue(ctx, peerKey{}, p)
}

// readPeer asks the kernel for the process that connected.
func readPeer(fd int) (Peer, error) {
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return Peer{}, fmt.Errorf("read peer credentials: %w", err)
	}
	process, _ := observe.IdentifyPeer(fd, int(cred.Pid)) // of one that is gone or hidden, the user is still known
	return Peer{PID: int(cred.Pid), UID: cred.Uid, StartTime: process.StartTime, Name: process.Name()}, nil
}

// withClientPID notes whether the peer only relays the socket for the client with this pid.
func withClientPID(ctx context.Context, clientPID int) context.Context {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return ctx
	}
	peer.IsRelay = peer.isRelayOf(clientPID)
	return context.WithValue(ctx, peerKey{}, peer)
}

// showsCommand reports whether the children of the peer are the command that the client starts.
func (p Peer) showsCommand() bool { return p.StartTime != 0 && !p.IsRelay }

// isRelayOf reports whether the peer is known to be another process than the client with this pid.
func (p Peer) isRelayOf(clientPID int) bool {
	if clientPID == 0 || clientPID == p.PID {
		return false
	}
	pids := observe.NamespacePIDs(p.PID)
	return len(pids) > 0 && pids[len(pids)-1] != clientPID
}

// errNoPeer says that the kernel did not name the caller.
var errNoPeer = errors.New("the caller has no peer credentials")

func peerFromContext(ctx context.Context) (Peer, error) {
	p, ok := ctx.Value(peerKey{}).(Peer)
	if !ok {
		return Peer{}, errNoPeer
	}
	return p, nil
}

// maxUserName keeps a user within the authority's limit for names.
const maxUserName = 64

// formatUser returns "ci (uid 1001)", or only the number if this machine has no printable name for it.
func (p Peer) formatUser() string {
	uid := strconv.FormatUint(uint64(p.UID), 10)
	found, err := user.LookupId(uid)
	if err != nil || len(found.Username) > maxUserName || safetext.Visible(found.Username) != found.Username {
		return uid
	}
	return found.Username + " (uid " + uid + ")"
}

// canUseHoldOf reports whether the peer may act on a hold of this user.
func (p Peer) canUseHoldOf(uid uint32) bool { return p.UID == uid }

// canSeeHoldOf reports whether the peer may know of a hold of this user.
func (p Peer) canSeeHoldOf(uid uint32) bool { return p.UID == uid || p.UID == 0 }

// canReadJournal reports whether the peer could also read the files of this sidecar.
func (p Peer) canReadJournal() bool { return p.UID == 0 || int(p.UID) == os.Geteuid() }

// isSelfOrDescendantOf reports whether the peer is this process, or was started by it or by what that has started.
func (p Peer) isSelfOrDescendantOf(process observe.Process) bool {
	return process.State() == observe.Alive && slices.Contains(p.Ancestry(), process)
}

// jobEntry begins the entry of an environment that has the id of a job.
const jobEntry = "FORGEYARD_JOB_ID="

// readJob returns the job with which the peer was started. It is empty if the peer has ended, or this process may
// not read its environment. Ancestors do not count: a caller can drop the variable to leave its job.
func (p Peer) readJob() ownership.Job {
	environment := observe.Environment(p.PID)
	if p.StartTime == 0 || p.State() != observe.Alive { // checked last, because the pid can be reused
		return ""
	}
	for _, entry := range environment {
		id, isJob := strings.CutPrefix(entry, jobEntry)
		if isJob && len(id) <= lease.MaxName && utf8.ValidString(id) { // no job holds a lease under any other id
			return ownership.Job(id)
		}
	}
	return ""
}

// origin says where the peer of a connection comes from. Each part is read once, and only if a request needs it.
type origin struct {
	listAncestry func() []node.Process
	readJob      func() ownership.Job
}

type originKey struct{}

func withOrigin(ctx context.Context) context.Context {
	peer, _ := peerFromContext(ctx) // without one, nothing is found
	return context.WithValue(ctx, originKey{}, origin{sync.OnceValue(peer.listAncestry), sync.OnceValue(peer.readJob)})
}

// ancestryFromContext returns listAncestry of the caller.
func ancestryFromContext(ctx context.Context) []node.Process {
	if o, ok := ctx.Value(originKey{}).(origin); ok {
		return o.listAncestry()
	}
	return nil
}

// jobFromContext returns readJob of the caller.
func jobFromContext(ctx context.Context) ownership.Job {
	if o, ok := ctx.Value(originKey{}).(origin); ok {
		return o.readJob()
	}
	return ""
}

// listAncestry returns the process of the peer, its parent, and so on, as far as this process sees them.
func (p Peer) listAncestry() []node.Process { return toNodeProcesses(p.Ancestry()) }

// formatAncestors returns node.Binding.Ancestors for the result of listAncestry.
func formatAncestors(ancestry []node.Process) string {
	var ids []string
	for _, process := range ancestry[min(1, len(ancestry)):] {
		ids = append(ids, process.ProcessID())
	}
	return strings.Join(ids, " ")
}

// newProcessBinding binds to the process with this pid in the caller's namespace; 0 is the caller
// itself. In a container that pid differs from the one that the sidecar sees.
func newProcessBinding(peer Peer, pid int) (node.Binding, error) {
	refuse := func(why string) (node.Binding, error) {
		return node.Binding{}, &inputError{"pid", fmt.Sprint(pid), why}
	}
	if peer.StartTime == 0 {
		return refuse(callerNotVisible)
	}
	named, why := translateCallerPID(peer.PID, pid)
	if why != "" {
		return refuse(why)
	}
	if named == peer.PID {
		return node.Binding{Process: node.Process(peer.Process)}, nil
	}
	info, err := os.Stat(fmt.Sprintf("/proc/%d", named))
	if err != nil {
		return refuse(processNotVisible)
	}
	if uid := fileOwnerUID(info); uid != peer.UID && peer.UID != 0 {
		return refuse("must be a process of the same user")
	}
	process, err := observe.Identify(named)
	if err != nil {
		return refuse(processNotVisible)
	}
	return node.Binding{Process: node.Process(process)}, nil
}

const processNotVisible = "no such process, or /proc hides it from the sidecar"

// callerNotVisible is why a hold cannot be bound to a caller that this process does not find.
const callerNotVisible = "the calling process has ended, or it is in a container whose processes the sidecar cannot see"

// translateCallerPID converts a pid of the caller's namespace to the sidecar's, or says why it
// cannot. For a caller in a container it must be the caller itself, or one of its ancestors there.
func translateCallerPID(caller, pid int) (named int, why string) {
	own := observe.NamespacePIDs(caller)
	switch {
	case len(own) == 0:
		return 0, callerNotVisible
	case pid == 0:
		return caller, ""
	case len(own) == 1: // it has the same numbers as this process
		return pid, ""
	}
	for at, names := caller, own; len(names) == len(own); names = observe.NamespacePIDs(at) {
		if names[len(names)-1] == pid {
			return at, ""
		}
		stat, err := observe.ReadStat(at)
		if err != nil {
			break
		}
		at = stat.Parent
	}
	return 0, "must be the caller or a process that started it, because the caller is in a container"
}

// Children returns the processes that a process has started, or adopted, and that are not gone.
func Children(pid int) []node.Process {
	parent, _ := observe.Identify(pid) // one that is not visible shows no children
	children, _ := parent.Children()
	return toNodeProcesses(children)
}

func toNodeProcesses(processes []observe.Process) (out []node.Process) {
	for _, p := range processes {
		out = append(out, node.Process(p))
	}
	return out
}
