//go:build linux

package rights

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
)

// Rights are those of one thread.
type Rights struct {
	// sandbox has what can only be equal or different, such as the names of namespaces.
	sandbox string
	// These are sets of capabilities.
	bounding, inheritable, effective uint64
}

// Read takes a folder in /proc. It needs the permission to debug that process (ptrace(2)).
func Read(proc string) (Rights, error) {
	view, err := describeView(proc)
	if err != nil {
		return Rights{}, err
	}
	status, err := os.ReadFile(proc + "/status")
	if err != nil {
		return Rights{}, err
	}
	r := Rights{sandbox: view + apparmor.ReadLabel(proc) + "\n"}
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		set, _ := strconv.ParseUint(strings.TrimSpace(value), 16, 64) // only the sets use it
		switch name {
		case "NoNewPrivs", "Seccomp", "Seccomp_filters":
			r.sandbox += line
		case "CapBnd":
			r.bounding = set
		case "CapInh":
			r.inheritable = set
		case "CapEff":
			r.effective = set
		}
	}
	return r, nil
}

// describeView names the root folder and the namespaces. Each reader gets the same text.
func describeView(proc string) (string, error) {
	var root unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, proc+"/root", 0, unix.STATX_INO|unix.STATX_MNT_ID, &root); err != nil {
		return "", &fs.PathError{Op: "statx", Path: proc + "/root", Err: err}
	}
	view := fmt.Sprintln(root.Mnt_id, root.Dev_major, root.Dev_minor, root.Ino)
	for _, kind := range []string{"user", "mnt", "pid", "ipc", "uts", "cgroup"} {
		name, err := os.Readlink(proc + "/ns/" + kind)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel can lack a kind
			return "", err
		}
		view += name + "\n"
	}
	return view, nil
}

// Includes reports whether r has each right of other.
func (r Rights) Includes(other Rights) bool {
	missing := other.bounding&^r.bounding | other.inheritable&^r.inheritable | other.effective&^r.effective
	return r.sandbox == other.sandbox && missing == 0
}

// AfterChangeOfUser returns what is left when root has become another user (capabilities(7)).
func (r Rights) AfterChangeOfUser() Rights {
	r.effective = 0
	return r
}
