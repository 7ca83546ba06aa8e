package sdnotify

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// IsUnitCommand reports whether systemd itself has started this process, as a command such as ExecStartPre.
// SYSTEMD_EXEC_PID says so (systemd.exec(5)). A systemd that does not set it is the parent.
func IsUnitCommand(environ []string) bool {
	if slices.Contains(environ, "SYSTEMD_EXEC_PID="+strconv.Itoa(os.Getpid())) {
		return true
	}
	return os.Getppid() == 1 && slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, "INVOCATION_ID=") })
}
