//go:build linux

package toolwrap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
)

// SudoRefusal is what the wrapper prints for a sudo that was refused only because of the fence.
const SudoRefusal = "sudo was refused because the fence stops setuid programs, so the run fails"

// ExplainRefusedSudo is for the run, whose log the job cannot discard. whyNoEntrance is nil unless the job has a user
// namespace.
func ExplainRefusedSudo(whyNoEntrance error) string {
	return fmt.Sprintf("%s: %s. To run without the fence, use --lock-only", SudoRefusal, findSudoObstacle(whyNoEntrance))
}

func findSudoObstacle(whyNoEntrance error) string {
	if whyNoEntrance != nil {
		return fmt.Sprintf("%v. Then list the user in %s", whyNoEntrance, sudolist.Path)
	}
	list, err := sudolist.Read()
	switch {
	case errors.Is(err, sudolist.ErrTooLarge):
		return fmt.Sprintf("%s lists nobody: %v. As root, shorten it", sudolist.Path, err)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Sprintf("%s lists nobody: %v. Give the file and its folder to root, with the modes 644 and 755", sudolist.Path, err)
	case !sudolist.Contains(list, os.Getuid()):
		return fmt.Sprintf("%s lacks the line %d, the id of this user. As root, add it, or run `forgeyard-sidecar init --user USER --allow-sudo`. "+
			"That can give the user root: see docs/operate/security.md", sudolist.Path, os.Getuid())
	}
	return "the user is listed, but the job needs mounts, for a unix:// provider, the port of a device, or what --confine hides. Start the run as root"
}

const sudoMarker = ".sudo-refused"

// WasSudoRefused reports whether the fence has stopped a sudo of the job, or of a run inside it. Call it before
// the folder is removed.
func WasSudoRefused(f sshmux.Folder) bool { return f.HasMarker(sudoMarker) }

// isRefusedByFence reports whether a call of sudo that cannot work here could work outside.
func isRefusedByFence(c sudoCall) bool {
	if !c.needsPermission() {
		return false
	}
	if c.canPrompt(hasTerminal()) && succeedsOutside(call{kind: testSetuid}) {
		return true
	}
	return succeedsOutside(call{kind: runTool, args: c.buildQuery(os.Getenv("SHELL")), env: os.Environ()})
}

// succeedsOutside discards the output of the call.
func succeedsOutside(c call) bool {
	run, _, err := connectToRun()
	if err != nil {
		return false
	}
	defer run.close()
	null, err := unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(null)
	c.files = [3]int{null, null, null}
	if c.folder, err = openWorkingFolder(); err != nil {
		return false
	}
	defer unix.Close(c.folder)
	status, err := run.callHelper(c, nil)
	return err == nil && status == 0
}

func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	terminal.Close()
	return true
}

// canUseSetuid reports whether a setuid program of root would run as root.
func canUseSetuid() bool {
	if os.Geteuid() == 0 {
		return true
	}
	if HasNoNewPrivileges() {
		return false
	}
	uidMap, err := os.ReadFile("/proc/self/uid_map")
	return err != nil || mapsRoot(string(uidMap)) // a kernel without user namespaces lacks the file
}

// HasNoNewPrivileges reports whether setuid programs and file capabilities have no effect for this process.
func HasNoNewPrivileges() bool {
	isSet, _ := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) // every supported kernel knows it
	return isSet == 1
}

func mapsRoot(uidMap string) bool {
	for line := range strings.Lines(uidMap) {
		if strings.HasPrefix(strings.TrimSpace(line), "0 ") {
			return true
		}
	}
	return false
}
