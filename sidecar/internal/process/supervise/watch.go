package supervise

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Watch ends what is left in a cgroup, given by its directory, when the process
// that made it has died. It is the main function of a separate process, which is
// neither in the group nor an ancestor of what is.
func Watch(dir string) error {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	c, err := openCgroup(dir, unix.LOCK_EX)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the cgroup is gone already
	}
	if err != nil {
		return err
	}
	c.kill()
	c.awaitEmpty()
	c.remove()
	return nil
}

// errUnwatched is returned when no process would end what is left in a cgroup.
var errUnwatched = errors.New("no watcher was asked for")

// makeCgroup prepares a cgroup with its watcher.
func (g *Group) makeCgroup(s Spec) error {
	if len(s.Watcher) == 0 {
		return errUnwatched
	}
	var err error
	if g.cgroup, err = newCgroup(); err != nil {
		return err
	}
	g.watcher, err = startWatcher(s, g.cgroup.dir)
	return err
}

// startWatcher starts the program that calls Watch. It is in a session of its
// own, and keeps nothing of ours open but Keep.
func startWatcher(s Spec, dir string) (pid int, err error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer null.Close()
	files := []uintptr{null.Fd(), null.Fd(), null.Fd()}
	if s.InheritedFD != 0 {
		files = append(files, s.InheritedFD)
	}
	return syscall.ForkExec(cmp.Or(s.WatcherPath, s.Path, s.Watcher[0]), append(slices.Clone(s.Watcher), dir), &syscall.ProcAttr{
		Dir:   "/",
		Env:   s.Env,
		Files: files,
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
}

// continueWithoutCgroup removes a cgroup and its watcher, and records why the command runs without
// them.
func (g *Group) continueWithoutCgroup(why error) {
	g.noCgroup = why
	if g.watcher != 0 {
		_ = unix.Kill(g.watcher, unix.SIGKILL) // it may have ended
	}
	if g.cgroup != nil {
		g.cgroup.remove()
	}
	g.cgroup = nil
}

// Cgroup is the directory of the cgroup that the command is in, or says why it
// is in none.
func (g *Group) Cgroup() (dir string, err error) {
	if g.cgroup == nil {
		return "", g.noCgroup
	}
	return g.cgroup.dir, nil
}
