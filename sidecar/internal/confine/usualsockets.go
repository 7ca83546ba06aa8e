//go:build linux

package confine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
)

// The default fence covers the usual sockets of Docker, podman, Postgres and MySQL, although they are no providers.
// It covers no other socket, because a cover passes no descriptors, which D-Bus, tmux and ssh masters need.

const postgresSockets = "/.s.PGSQL.*"

// listDatabasePatterns returns where Postgres and MySQL may listen, for filepath.Glob.
func listDatabasePatterns(variables map[string]string) []string {
	patterns := []string{"/var/lib/mysql/mysql.sock"}
	for _, run := range []string{"/var/run", "/run"} {
		patterns = append(patterns, run+"/postgresql"+postgresSockets, run+"/mysqld/mysql[dx].sock", run+"/mysql/mysql.sock")
	}
	patterns = append(patterns, "/tmp"+postgresSockets, "/tmp/mysql.sock", "/tmp/mysqlx.sock")
	if folder := variables["PGHOST"]; filepath.IsAbs(folder) {
		patterns = append(patterns, jobnet.EscapePattern(filepath.Clean(folder))+postgresSockets)
	}
	if path := variables["MYSQL_UNIX_PORT"]; filepath.IsAbs(path) {
		patterns = append(patterns, jobnet.EscapePattern(path))
	}
	// A watch of /tmp wakes the run at each temporary file of the machine.
	isUnusedInTmp := func(pattern string) bool { return filepath.Dir(pattern) == "/tmp" && len(expandPatterns(pattern)) == 0 }
	return slices.DeleteFunc(patterns, isUnusedInTmp)
}

// planUsualCovers decides whether the usual sockets get covers. If they get none, it names them in the job's log.
func (r *socketRelay) planUsualCovers(providers jobnet.ProvidersResponse) {
	switch {
	case r.isListed:
		r.whyOpen = "a cover would take sudo from this user. To fence it, start the run as root, or remove the user from " + sudolist.Path
	case !providers.CanPassUnlistedSockets:
		r.whyOpen = "the sidecar is older than this program. To fence it, upgrade the sidecar"
	case len(r.paths.patterns) == 0 && !r.isUsualSocketExpected():
		r.whyOpen = "its server has started during the job. To fence it, start the server before the run"
	}
	r.reportOpenSockets()
}

// coversUsualSockets is false under --confine, whose engines get a cover only to be named in the log.
func (r *socketRelay) coversUsualSockets() bool {
	return r.network.cfg.Mode == control.Fenced && r.whyOpen == ""
}

// isUsualSocketExpected spares most jobs a mount namespace. A database that is installed but stopped has only its
// folder. The job may start it, and does not notice the namespace if the machine's mounts are shared, as under systemd.
func (r *socketRelay) isUsualSocketExpected() bool {
	for path := range r.paths.findSockets() {
		if r.isServedOutside(path) {
			return true
		}
	}
	hasDatabase := len(expandPatterns("/run/postgresql", "/run/mysqld", "/run/mysql")) > 0
	return hasDatabase && sharedRootMount.MatchString(readSetting("/proc/self/mountinfo"))
}

// sharedRootMount matches a line of proc_pid_mountinfo(5).
var sharedRootMount = regexp.MustCompile(`(?m)^(\S+ ){4}/ \S+ shared:`)

// reportOpenSockets names each usual socket that gets no cover, once.
func (r *socketRelay) reportOpenSockets() {
	if r.whyOpen == "" {
		return
	}
	n := r.network
	for path, listed := range r.paths.findSockets() {
		mayOpenWithSudo := r.isListed && errors.Is(probeSocket(path), unix.EACCES)
		if len(listed) == 0 && (mayOpenWithSudo || r.isServedOutside(path)) {
			n.explainer.sayOnce("open sockets", path, fmt.Sprintf("%s: a write to %s can land after the lease has ended. That socket is left open, because %s",
				n.cfg.Mode.Label(), path, r.whyOpen))
		}
	}
}

// isServedOutside reports whether this user can reach a server outside the job at path. Any other socket must stay as
// it is: the job's own server could neither remove a cover when it stops, nor replace one when it starts.
func (r *socketRelay) isServedOutside(path string) bool {
	return probeSocket(path) == nil && !r.isBoundByJob(path)
}

// probeSocket returns nil if a server has bound a stream socket at path, and this user may connect. It makes no
// connection, which would start a daemon that systemd activates. A datagram socket gets EPROTOTYPE instead (unix(7)).
func probeSocket(path string) error {
	awaitBind(path)
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	err = connectToPath(fd, path)
	switch {
	case errors.Is(err, unix.EPROTOTYPE):
		return nil
	case err == nil: // the server takes datagrams
		return unix.EPROTOTYPE
	}
	return err
}

// awaitBind is needed because inotify reports the file of a socket before bind(2) has ended. That call has locked the
// folder, so a read of the folder waits for it.
func awaitBind(path string) {
	if folder, err := os.Open(filepath.Dir(path)); err == nil {
		_, _ = folder.Readdirnames(1) // only the wait counts
		folder.Close()
	}
}

// boundSocket matches a line of /proc/net/unix whose socket is of the type SOCK_STREAM, and is not connected.
var boundSocket = regexp.MustCompile(`(?m) 0001 01 +\d+ (/.*)$`)

func (r *socketRelay) isBoundByJob(path string) bool {
	if r.jobSockets == nil { // the job has not started
		return false
	}
	isAtPath := func(match []string) bool { return resolveSocket(match[1]) == path }
	return slices.ContainsFunc(boundSocket.FindAllStringSubmatch(readFromStart(r.jobSockets), -1), isAtPath)
}
