package resethook

import (
	"os"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// DropIn is where the packages put the drop-in that opens the sandbox of the systemd unit for hooks.
const DropIn = "/usr/share/forgeyard-sidecar/devices.conf"

// sandboxAdvice must fit into lease.MaxReason together with the hook's last line.
const sandboxAdvice = " (the sandbox of forgeyard-sidecar.service blocks devices, home directories and Node.js; " +
	"if the hook needs them, install the drop-in " + DropIn + ")"

// addSandboxAdvice names the drop-in in the note of a hook that has failed or timed out without it.
func addSandboxAdvice(r node.Reset) node.Reset {
	if r.Result != node.ResetFailed && r.Result != node.ResetTimedOut {
		return r
	}
	// A file that cannot be read is empty, and shows no sandbox.
	cgroups, _ := os.ReadFile("/proc/self/cgroup")
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	if isInUnit(string(cgroups)) && hidesDevicesOrHomes(string(mounts)) {
		r.Note += sandboxAdvice
	}
	return r
}

// isInUnit reports whether a process with this /proc/PID/cgroup belongs to the unit that the drop-in is for.
func isInUnit(cgroups string) bool {
	for line := range strings.Lines(cgroups) {
		path := strings.Split(strings.TrimSpace(line), "/")
		if slices.Contains(path, "forgeyard-sidecar.service") {
			return true
		}
	}
	return false
}

// hidesDevicesOrHomes reports whether a /proc/PID/mountinfo has the read-only /dev of PrivateDevices=yes,
// or the inaccessible /home of ProtectHome=yes.
func hidesDevicesOrHomes(mounts string) bool {
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 6 {
			continue
		}
		root := fields[3]
		mountPoint := fields[4]
		options := strings.Split(fields[5], ",")
		if mountPoint == "/dev" && slices.Contains(options, "ro") {
			return true
		}
		if mountPoint == "/home" && strings.HasSuffix(root, "/inaccessible/dir") {
			return true
		}
	}
	return false
}
