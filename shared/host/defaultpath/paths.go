package defaultpath

import (
	"errors"
	"path/filepath"
	"strings"
)

// The variables that name a path for all programs.
const (
	SocketVariable = "FORGEYARD_SOCKET"
	ConfigVariable = "FORGEYARD_CONFIG"
)

// The paths of an installation for the whole machine.
const (
	UnitSocket   = "/run/forgeyard-sidecar/local.sock" // of the packaged unit
	StatusSocket = "/run/forgeyard/sidecar.sock"       // of a pod, and the default of `forgeyard-sidecar status`
	SystemConfig = "/etc/forgeyard/operator.yaml"      // address, ca and token_file of the authority
)

// UserConfig is the name of an operator's own file in their home directory.
const UserConfig = ".forgeyard.yaml"

// ErrNoHome says that the environment names no directory for the user's files.
var ErrNoHome = errors.New("neither XDG_STATE_HOME nor HOME is set to an absolute path")

// Paths are the default paths of the user whose environment it is. Use Of.
type Paths struct {
	environ  []string
	usable   func(path string, mode uint32) bool
	mayExist func(path string) bool
}

// Of returns the paths for an environment, in the form of os.Environ.
func Of(environ []string) Paths {
	return Paths{environ: environ, usable: canAccess, mayExist: mayFileExist}
}

// Socket returns the socket of this machine's sidecar: what FORGEYARD_SOCKET names,
// or else the first that is there and that this user may connect to, of the packaged
// unit's and the user's own. When there is none it returns otherwise. It skips a dev
// sidecar if the machine's unit is set up, or if the user has a team's operator file.
func (p Paths) Socket(otherwise string) string {
	if named := p.getenv(SocketVariable); named != "" {
		return named
	}
	for _, path := range []string{UnitSocket, StatusSocket} {
		if p.usable(path, mayWrite) {
			return path
		}
	}
	for _, path := range p.userSocketPaths() {
		if p.usable(path, mayWrite) && !p.isHiddenDevSocket(path) {
			return path
		}
	}
	return otherwise
}

// userSocketPaths are in the user's runtime directory and, for a user who has none, such
// as one in a container, in the state directory.
func (p Paths) userSocketPaths() []string {
	var out []string
	if dir := p.absDirFromEnv("XDG_RUNTIME_DIR"); dir != "" {
		out = append(out, filepath.Join(dir, "forgeyard", "sidecar.sock"))
	}
	if dir, err := p.stateDir(); err == nil {
		out = append(out, filepath.Join(dir, "sidecar.sock"))
	}
	return out
}

// OperatorConfig returns the file that says how operators reach the authority: what
// FORGEYARD_CONFIG names, or else the first that is readable of UserConfig and
// SystemConfig. It is the file of the user's dev authority if FORGEYARD_SOCKET names
// its sidecar, or if there is no other installation. It is empty when there is none.
func (p Paths) OperatorConfig() string {
	if named := p.getenv(ConfigVariable); named != "" {
		return named
	}
	dev, err := p.Dev()
	if err != nil {
		return p.findTeamConfig()
	}
	isDevNamed := authorityDirOf(p.getenv(SocketVariable)) == dev
	isDevHidden := p.hasTeam() && !isDevNamed
	if p.namesTeamSidecar() || isDevHidden {
		return p.findTeamConfig()
	}
	config := filepath.Join(dev, OperatorFile)
	if !p.usable(config, mayRead) {
		return ""
	}
	return config
}

// Dev returns the directory of the user's dev authority. It fails with ErrNoHome.
func (p Paths) Dev() (string, error) {
	dir, err := p.stateDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "dev"), nil
}

// stateDir is for files that outlast a restart (XDG Base Directory Specification).
func (p Paths) stateDir() (string, error) {
	if dir := p.absDirFromEnv("XDG_STATE_HOME"); dir != "" {
		return filepath.Join(dir, "forgeyard"), nil
	}
	if dir := p.absDirFromEnv("HOME"); dir != "" {
		return filepath.Join(dir, ".local", "state", "forgeyard"), nil
	}
	return "", ErrNoHome
}

// absDirFromEnv is the value of a variable that names one. A relative path is ignored,
// as the XDG specification wants it.
func (p Paths) absDirFromEnv(name string) string {
	if dir := p.getenv(name); filepath.IsAbs(dir) {
		return dir
	}
	return ""
}

func (p Paths) getenv(name string) string {
	for _, line := range p.environ {
		if value, ok := strings.CutPrefix(line, name+"="); ok && value != "" {
			return value
		}
	}
	return ""
}
