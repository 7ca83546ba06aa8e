package supervise

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// cgroup is a control group (version 2) for one command and all processes that it starts, including
// those that leave its process group, session and parent. The process that created it holds a lock.
// Another process that gets the lock knows that the creator is dead, and ends what is left.
type cgroup struct {
	dir    string
	locked *os.File
}

const (
	cgroupPattern = "forgeyard-run-*"
	cgroupTries   = 3
	// cgroupMode lets a process of the job that changes its user reach the files of its cgroup, and the
	// cgroups below it. Other users cannot open the directory, so they cannot take its lock.
	cgroupMode = 0o711
)

// newCgroup creates a cgroup below that of this process. The error says why this is not possible: no
// version 2, a kernel before 5.14, a group of another user, or a read-only file system.
func newCgroup() (*cgroup, error) {
	parent, err := ownCgroupDir()
	if err != nil {
		return nil, fmt.Errorf("make cgroup: %w", err)
	}
	killAbandonedCgroups(parent)
	for range cgroupTries {
		var c *cgroup
		if c, err = newCgroupIn(parent); err == nil {
			return c, nil
		}
	}
	return nil, fmt.Errorf("make cgroup: %w", err)
}

func newCgroupIn(parent string) (*cgroup, error) {
	dir, err := os.MkdirTemp(parent, cgroupPattern)
	if err != nil {
		return nil, err
	}
	c, err := openCgroup(dir, unix.LOCK_EX|unix.LOCK_NB)
	if err != nil { // another run took it for an abandoned one
		return nil, errors.Join(err, os.Remove(dir))
	}
	if err := c.locked.Chmod(cgroupMode); err != nil {
		c.remove()
		return nil, err
	}
	for _, needed := range []string{c.filePath("cgroup.kill"), filepath.Join(parent, "cgroup.procs")} {
		if err := unix.Access(needed, unix.W_OK); err != nil {
			c.remove()
			return nil, &fs.PathError{Op: "write", Path: needed, Err: err}
		}
	}
	return c, nil
}

// openCgroup locks an existing group.
func openCgroup(dir string, how int) (*cgroup, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	err = unix.EINTR
	for errors.Is(err, unix.EINTR) {
		err = unix.Flock(int(f.Fd()), how)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return &cgroup{dir: dir, locked: f}, nil
}

// killAbandonedCgroups ends what runs left behind whose supervisors were all killed.
func killAbandonedCgroups(parent string) {
	dirs, _ := filepath.Glob(filepath.Join(parent, cgroupPattern)) // the pattern is well formed
	for _, dir := range dirs {
		if c, err := openCgroup(dir, unix.LOCK_EX|unix.LOCK_NB); err == nil {
			c.kill()
			c.remove() // or the next run does, when the processes take their time
		}
	}
}

// ownCgroupDir is the directory of the group that this process is in.
func ownCgroupDir() (string, error) {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", err
	}
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	return findCgroupDir(string(mounts), string(groups))
}

// errNoCgroup says that version 2 is not there, or not for this process.
var errNoCgroup = errors.New("no mounted cgroup2 file system contains the cgroup of this process")

// findCgroupDir finds a process' group of version 2 from its mounts and groups, as
// /proc shows them. In the hybrid layout it is beside those of version 1.
func findCgroupDir(mounts, groups string) (string, error) {
	for group := range strings.Lines(groups) {
		path, ok := strings.CutPrefix(strings.TrimSuffix(group, "\n"), "0::")
		if !ok || strings.HasPrefix(path, "/..") { // above what this process may see
			continue
		}
		for mount := range strings.Lines(mounts) {
			what, kind, _ := strings.Cut(mount, " - ")
			fields := strings.Fields(what) // id, parent, device, root, mount point, options
			if !strings.HasPrefix(kind, "cgroup2 ") || len(fields) < 5 {
				continue
			}
			if below, err := filepath.Rel(fields[3], path); err == nil && !strings.HasPrefix(below, "..") {
				return filepath.Join(fields[4], below), nil
			}
		}
	}
	return "", errNoCgroup
}

func (c *cgroup) filePath(name string) string { return filepath.Join(c.dir, name) }

// writeControlFile ignores errors, because the group may be gone.
func (c *cgroup) writeControlFile(name, value string) {
	_ = os.WriteFile(c.filePath(name), []byte(value), 0)
}

// kill ends every process in the group and below, frozen ones and those of
// other users too, and lets none fork away.
func (c *cgroup) kill() { c.writeControlFile("cgroup.kill", "1") }

func (c *cgroup) freeze() { c.writeControlFile("cgroup.freeze", "1") }

func (c *cgroup) thaw() { c.writeControlFile("cgroup.freeze", "0") }

// awaitEmpty returns when no process is left in the group and below.
func (c *cgroup) awaitEmpty() {
	events, err := os.Open(c.filePath("cgroup.events"))
	if err != nil {
		return // it is gone
	}
	defer events.Close()
	text := make([]byte, 256)
	for {
		n, err := events.ReadAt(text, 0)
		if n == 0 && err != nil || strings.Contains(string(text[:n]), "populated 0") {
			return
		}
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(events.Fd()), Events: unix.POLLPRI}}, -1) // it changed, or a signal came: check again
	}
}

// remove deletes the group and those that the command made in it, and releases the lock.
func (c *cgroup) remove() {
	removeCgroups(c.dir)
	c.locked.Close()
}

func removeCgroups(dir string) {
	entries, _ := os.ReadDir(dir) // it may be gone
	for _, e := range entries {
		if e.IsDir() {
			removeCgroups(filepath.Join(dir, e.Name()))
		}
	}
	_ = unix.Rmdir(dir) // it may have processes still; then the next run removes it
}
