//go:build linux

package wrap

import (
	gobuildinfo "debug/buildinfo"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/host/buildinfo"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// SelfExe is this program, also when its file was replaced or removed since it was started.
const SelfExe = "/proc/self/exe"

// smallSupervisor starts faster than this program. It is optional.
const smallSupervisor = "forgeyard-supervisor"

// Supervisor is the path of the program for the other processes of a run.
type Supervisor string

// FindSupervisor returns smallSupervisor if it lies beside this program, can be trusted and is of the same
// build, or else this program. Only who can replace this program can replace a trusted file after the check.
// Call it just before each start: an upgrade may have replaced the file.
func FindSupervisor() Supervisor {
	small, isFound := findTrustedHelper(smallSupervisor)
	if !isFound {
		return SelfExe
	}
	build, err := gobuildinfo.ReadFile(small.path)
	ownBuild, hasOwnBuild := debug.ReadBuildInfo()
	if err != nil || !hasOwnBuild {
		return SelfExe
	}
	// Not buildinfo.Read: many different builds have the version that it returns.
	if !isSameBuild(build, buildinfo.From(ownBuild), small.hasSameTime) {
		return SelfExe
	}
	return Supervisor(small.path)
}

// helper is a program beside this one.
type helper struct {
	path        string
	hasSameTime bool // both files have the same modification time
}

// findTrustedHelper finds only one that this user may start.
func findTrustedHelper(name string) (_ helper, isFound bool) {
	self, err := os.Executable()
	if err != nil {
		return helper{}, false
	}
	beside := filepath.Join(filepath.Dir(self), name)
	file, fileErr := os.Lstat(beside)
	own, ownErr := os.Stat(SelfExe)
	if fileErr != nil || ownErr != nil || !isTrusted(file, own) || unix.Access(beside, unix.X_OK) != nil {
		return helper{}, false
	}
	return helper{path: beside, hasSameTime: file.ModTime().Equal(own.ModTime())}, true
}

// File returns the path for a link that other programs follow.
func (s Supervisor) File() string {
	if s != SelfExe {
		return string(s)
	}
	self, _ := os.Executable() // an empty target fails the link
	return self
}

// isTrusted reports whether file is a plain file that only root and the owner of this program can
// change, and that runs with the rights of its caller.
func isTrusted(file, own fs.FileInfo) bool {
	owner := file.Sys().(*syscall.Stat_t).Uid
	return file.Mode()&^0o755 == 0 && (owner == 0 || owner == own.Sys().(*syscall.Stat_t).Uid)
}

// isSameBuild reports whether a program is smallSupervisor, built from the same source as this
// one. A build without git information, or of a modified checkout, does not name its source.
// Then both files must also have the same modification time, which `make build` and the packages give them.
func isSameBuild(small *debug.BuildInfo, own buildinfo.Info, sameTime bool) bool {
	namesSource := own.Version != buildinfo.Unknown && !own.Modified
	return path.Base(small.Path) == smallSupervisor && small.GoVersion == runtime.Version() &&
		slices.Contains(small.Settings, debug.BuildSetting{Key: "GOARCH", Value: runtime.GOARCH}) &&
		buildinfo.From(small) == own && (namesSource || sameTime)
}

// StartSupervised starts a command below a second supervisor process, so that after kill -9 of
// either one, the other ends the command. With a cgroup, a third process does that when both are
// killed. They hold the descriptor keep open until then, unless it is zero.
func StartSupervised(args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	return FindSupervisor().Start(args, env, keep, options...)
}

// Start is StartSupervised with this supervisor.
func (s Supervisor) Start(args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	spec, err := s.buildSpec(args, env, keep, options)
	if err != nil {
		return nil, err
	}
	return supervise.Start(spec)
}

func (s Supervisor) buildSpec(args, env []string, keep uintptr, options []func(*supervise.Spec)) (supervise.Spec, error) {
	if _, err := shell.Find(args[0]); err != nil {
		return supervise.Spec{}, err
	}
	spec := supervise.Spec{
		Path:        string(s),
		Args:        runsupervisor.InnerArguments(keep, args),
		Env:         addSidecarToNoProxy(env),
		Files:       runsupervisor.StandardFiles(),
		InheritedFD: keep,
		Inner:       true,
		InnerPrefix: runsupervisor.InnerPrefix,
		Terminal:    true,
		Watcher:     []string{runsupervisor.ProcessName, runsupervisor.WatchCommand},
	}
	for _, apply := range options {
		apply(&spec)
	}
	return spec, nil
}
