package defaultpath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// startSidecar is how a user starts a sidecar of their own.
const startSidecar = "`forgeyard dev`"

// inspectService is the next step on a machine whose sidecar is a service.
const inspectService = "see `systemctl status forgeyard-sidecar`"

// inspectLog is the next step for a sidecar that was installed in another way.
const inspectLog = "see the log of the installed sidecar, and start it again"

// NoSidecar says why nothing responds at a socket, and which command helps. err is that
// of the attempt to connect.
func NoSidecar(socket string, err error) string {
	return describeNoSidecar(socket, err, isSocketOfUnit(socket))
}

// SidecarAdvice is the next step of NoSidecar alone, as a clause, for a socket at which nothing listens.
func SidecarAdvice(socket string) string {
	switch {
	case isSocketOfUnit(socket):
		return inspectService + describeStartError(socket)
	case isInstalledAt(socket):
		return inspectLog + describeStartError(socket)
	}
	return "start a sidecar with " + startSidecar
}

func isSocketOfUnit(socket string) bool { return socket == UnitSocket && Of(nil).isUnitSetUp() }

func describeNoSidecar(socket string, err error, isOfUnit bool) string {
	text := "no sidecar responds (--socket or FORGEYARD_SOCKET names it): " + err.Error()
	if owner := foreignOwnerOfPath(socket); owner != "" && errors.Is(err, fs.ErrPermission) {
		text = fmt.Sprintf("%s. It belongs to user %s, and serves no other: ", text, owner)
		if isOfUnit {
			return text + "to let it serve this user, root repeats the join line with --user, or sets User= of the service forgeyard-sidecar"
		}
		return text + "run this as " + owner + ", or start a sidecar of your own with " + startSidecar
	}
	if isOfUnit {
		return text + ". The service is stopped or still starting: " + inspectService + describeStartError(socket)
	}
	if isInstalledAt(socket) {
		return text + ". It is stopped or still starting: " + SidecarAdvice(socket)
	}
	return text + ". Start one with " + startSidecar + ", or the service forgeyard-sidecar of this machine"
}

// Foreign adds to an error the user whose file this process may not use, and what to do
// instead of running as that user. It returns every other error as it is.
func Foreign(err error, instead string) error {
	var denied *fs.PathError
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &denied) {
		return err
	}
	owner := foreignOwnerOfPath(denied.Path)
	if owner == "" {
		return err
	}
	return fmt.Errorf("%w. It belongs to user %s: run this as %[2]s, or %s", err, owner, instead)
}

// StartAuthority returns the command that starts the dev authority of an operator's
// file, with its sidecar if none runs. It is empty when that one serves, or when the file is of another authority.
func (p Paths) StartAuthority(operatorFile string) string {
	file, err := filepath.Abs(operatorFile)
	if err != nil || filepath.Base(file) != OperatorFile {
		return ""
	}
	dir := filepath.Dir(file)
	if _, err := os.Stat(filepath.Join(dir, AddressesFile)); err != nil {
		return ""
	}
	if _, err := FindDev(dir); !errors.Is(err, ErrNotServing) {
		return ""
	}
	if usual, err := p.Dev(); err != nil || usual != dir {
		return CommandLine("forgeyard-authority", "dev", "--data-dir", dir)
	}
	if acceptsConnections(DevSocket(dir)) { // that sidecar was started by itself
		return CommandLine("forgeyard-authority", "dev")
	}
	return CommandLine("forgeyard", "dev")
}

// maxSymlinks is how many symbolic links foreignOwnerOfPath follows.
const maxSymlinks = 40

// foreignOwnerOfPath returns the user who owns a file, or the closest directory above it that this
// process can see. It is empty when that is the user of this process.
func foreignOwnerOfPath(path string) string {
	for links := 0; links < maxSymlinks; {
		info, err := os.Lstat(path)
		if err != nil {
			if above := filepath.Dir(path); above != path {
				path = above
				continue
			}
			return ""
		}
		to, err := os.Readlink(path)
		if err != nil {
			return ownerIfOtherUser(info)
		}
		links++
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(path), to)
		}
		path = to
	}
	return ""
}
