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

	"github.com/forgeyard/concurrency/shared/buildinfo"
)

// selfExe is this program, also when its file was replaced or removed since it was started.
const selfExe = "/proc/self/exe"

// smallSupervisor starts faster than this program. It is optional.
const smallSupervisor = "forgeyard-supervisor"

// Supervisor is the path of the program for the other processes of a run.
type Supervisor string

// FindSupervisor returns smallSupervisor if it lies beside this program, can be trusted and is of the same
// build, or else this program. Only who can replace this program can replace a trusted file after the check.
// Call it just before each start: an upgrade may have replaced the file.
func FindSupervisor() Supervisor {
	self, err := os.Executable()
	if err != nil {
		return selfExe
	}
	small := filepath.Join(filepath.Dir(self), smallSupervisor)
	file, fileErr := os.Lstat(small)
	own, ownErr := os.Stat(selfExe)
	if fileErr != nil || ownErr != nil || !isTrusted(file, own) || unix.Access(small, unix.X_OK) != nil {
		return selfExe
	}
	build, err := gobuildinfo.ReadFile(small)
	ownBuild, hasOwnBuild := debug.ReadBuildInfo()
	if err != nil || !hasOwnBuild {
		return selfExe
	}
	// Not buildinfo.Read: many different builds have the version that it returns.
	if !isSameBuild(build, buildinfo.From(ownBuild), file.ModTime().Equal(own.ModTime())) {
		return selfExe
	}
	return Supervisor(small)
}

// File returns the path for a link that other programs follow.
func (s Supervisor) File() string {
	if s != selfExe {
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
