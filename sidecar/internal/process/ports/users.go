package ports

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// User is a process that has a port open.
type User struct {
	observe.Process
	Port        string   // as its label names it
	Command     string   // a digest, because a command line can have secrets
	Environment []string // with which it was started
}

// FindUsers lists the processes that have a port open to which one of the paths leads, ordered by pid. It reads
// every process that this one may inspect, and none if there is no port.
func FindUsers(paths []string) (users []User, err error) {
	ports := resolvePorts(paths)
	if len(ports) == 0 {
		return nil, nil
	}
	pids, err := observe.ListPIDs()
	for _, pid := range pids {
		open, isOpen := findOpenPort(pid, ports)
		if !isOpen {
			continue
		}
		process, err := observe.Identify(pid)
		if err != nil { // it has ended
			continue
		}
		digest := sha256.Sum256([]byte(observe.CommandLine(pid)))
		users = append(users, User{Process: process, Port: open.label, Command: hex.EncodeToString(digest[:]), Environment: observe.Environment(pid)})
	}
	return users, err
}

// IsCoveredFor reports whether a process finds a cover in place of the port to which a path leads. It is false for
// a process that this one may not inspect.
func IsCoveredFor(pid int, path string) bool {
	p, isPort := resolvePort(path)
	if !isPort {
		return false
	}
	info, err := os.Stat(fmt.Sprintf("/proc/%d/root%s", pid, p.file))
	return err == nil && info.Mode().Type() == os.ModeSocket
}

func findOpenPort(pid int, ports []port) (port, bool) {
	for link, target := range observe.Descriptors(pid) {
		// Other files are not examined, because one on a network file system can block.
		mayBePort := strings.Contains(target, "/dev/") || slices.ContainsFunc(ports, func(p port) bool { return p.file == target })
		if !mayBePort {
			continue
		}
		number, isPort := readDeviceNumber(link)
		i := slices.IndexFunc(ports, func(p port) bool { return p.number == number })
		if isPort && i >= 0 && canReadOrWrite(link) {
			return ports[i], true
		}
	}
	return port{}, false
}

// canReadOrWrite is false for a descriptor of O_PATH, which a confined run has for each port that it covers. The
// permissions of the link are the mode of the descriptor (proc_pid_fd(5)).
func canReadOrWrite(link string) bool {
	info, err := os.Lstat(link)
	return err == nil && info.Mode().Perm()&0o600 != 0
}
