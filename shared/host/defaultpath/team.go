package defaultpath

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// unitFiles exist only on a machine that uses the packaged unit. The unit file and sidecar.yaml
// do not show that: the package installs both, also for those who only try `forgeyard dev`.
// It also creates the data directory. All but the socket outlast a stop of the unit.
var unitFiles = []string{
	UnitSocket,
	"/etc/forgeyard/join.token",
	"/etc/systemd/system/multi-user.target.wants/forgeyard-sidecar.service",
	"/etc/systemd/system/forgeyard-sidecar.service.d",
}

func (p Paths) isUnitSetUp() bool { return slices.ContainsFunc(unitFiles, p.mayExist) }

// hasTeam reports whether this user works with an installation other than a dev authority. Dev is then
// used only by name: it has the same scopes, and would grant them beside their real holders.
func (p Paths) hasTeam() bool {
	if p.isUnitSetUp() || p.usable(StatusSocket, mayWrite) {
		return true
	}
	config := cmp.Or(p.getenv(ConfigVariable), p.findTeamConfig())
	return config != "" && !p.isDevDir(filepath.Dir(config))
}

// findTeamConfig returns UserConfig or else SystemConfig. It is empty if this user can read neither.
func (p Paths) findTeamConfig() string {
	var candidates []string
	home := cmp.Or(p.absDirFromEnv("HOME"), p.absDirFromEnv("USERPROFILE")) // Windows has the latter
	if home != "" {
		candidates = append(candidates, filepath.Join(home, UserConfig))
	}
	for _, path := range append(candidates, SystemConfig) {
		if p.usable(path, mayRead) {
			return path
		}
	}
	return ""
}

// isHiddenDevSocket reports whether a socket is that of a dev sidecar which must not be found by itself.
func (p Paths) isHiddenDevSocket(socket string) bool {
	return p.isDevDir(authorityDirOf(socket)) && p.hasTeam()
}

func (p Paths) isDevDir(dir string) bool {
	return p.usable(filepath.Join(dir, AddressesFile), mayRead)
}

// namesTeamSidecar reports whether FORGEYARD_SOCKET names a sidecar that is not of dev. The unit's
// socket does not count, because a command that finds no sidecar exports it.
func (p Paths) namesTeamSidecar() bool {
	socket := p.getenv(SocketVariable)
	return socket != "" && socket != UnitSocket && !p.isDevDir(authorityDirOf(socket))
}

// authorityDirOf returns the directory of the dev authority, if the socket is that of a dev sidecar.
// It follows the link that Publish makes, and the one that such a sidecar has beside its socket.
func authorityDirOf(socket string) string {
	target, err := os.Readlink(socket)
	if err == nil {
		socket = target
	}
	dataDir := filepath.Dir(socket)
	addresses, err := os.Readlink(filepath.Join(dataDir, AddressesFile))
	if err == nil {
		return filepath.Dir(addresses)
	}
	return filepath.Dir(dataDir)
}

// mayFileExist is also true in a directory that is closed to this user.
func mayFileExist(path string) bool {
	_, err := os.Lstat(path)
	return err == nil || errors.Is(err, fs.ErrPermission)
}
