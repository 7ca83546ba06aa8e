package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

// systemd reads these drop-ins before the override.conf of `systemctl edit`, so the operator's settings win.
const (
	dropInDir  = "/etc/systemd/system/forgeyard-sidecar.service.d"
	dropInLink = dropInDir + "/devices.conf"
	userDropIn = dropInDir + "/job-user.conf"
)

// userDropInText sets no Group=, so the sidecar gets the primary group of the user, as the jobs do.
const userDropInText = `# Written by forgeyard-sidecar init --user, which also replaces it.
# The sidecar serves only this user and root. systemd gives the user its directories at the next start.
[Service]
User=%s
`

// userNameFormat excludes what has a meaning in a unit file, such as % and a line end.
var userNameFormat = regexp.MustCompile(`^\w[\w.@-]*$`)

// lookupUserID runs id(1), because a static program does not see the users of LDAP.
func lookupUserID(ctx context.Context, name string) (int, error) {
	if !userNameFormat.MatchString(name) {
		return 0, cmdline.Usagef("--user %q: must be the name of a user", name)
	}
	output, err := exec.CommandContext(ctx, "id", "-u", name).Output()
	if _, isUnknown := errors.AsType[*exec.ExitError](err); isUnknown {
		return 0, cmdline.Usagef("--user %q: this machine has no such user. Name the user of your jobs, or create it with:\n  useradd --create-home %s", name, name)
	}
	if err != nil {
		return 0, fmt.Errorf("--user %q: %w", name, err)
	}
	return strconv.Atoi(strings.TrimSpace(string(output)))
}

func writeUserDropIn(path, name string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, fmt.Appendf(nil, userDropInText, name), 0o644)
}

// checkSocketOwner fails if a later drop-in has given the running sidecar another user.
func checkSocketOwner(ctx context.Context, socket, name string) error {
	uid, err := lookupUserID(ctx, name)
	if err != nil {
		return err
	}
	info, err := os.Stat(socket)
	if err != nil {
		return err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != uid {
		return fmt.Errorf("the sidecar does not serve %s, because another drop-in sets User=. Remove that line, and repeat the command. To find it, run:\n  systemctl cat %s", name, unitName)
	}
	return nil
}

// checkDropIn rejects what linkDropIn could not install, before init writes anything.
func checkDropIn(shipped, link string) error {
	want, err := os.Stat(shipped)
	if err != nil {
		return fmt.Errorf("--devices: %w: install the package, or copy systemd/devices.conf of the archive there", err)
	}
	if _, err := os.Lstat(link); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if got, err := os.Stat(link); err != nil || !os.SameFile(want, got) {
		return fmt.Errorf("--devices: %s exists, and is not overwritten: move it away, or leave out --devices", link)
	}
	return nil
}

// linkDropIn makes a link and no copy, so that an upgrade replaces the drop-in together with the unit.
func linkDropIn(shipped, link string) error {
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
		return err
	}
	if err := os.Symlink(shipped, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil // checkDropIn has accepted it
}
