//go:build linux

package confine

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
)

// UnavailableError says why this machine gives the command no network namespace, and what to do.
type UnavailableError struct {
	Err    error
	Advice string
}

func (e *UnavailableError) Error() string {
	return fmt.Sprintf("no network namespace (%v): %s", e.Err, e.Advice)
}

// Unwrap returns the error of the kernel.
func (e *UnavailableError) Unwrap() error { return e.Err }

// explainRefusal finds the likely cause of an error. The kernel has one code for several causes (clone(2)),
// so the settings of the machine decide. read returns a file of /proc.
func explainRefusal(err error, userNamespace bool, read func(path string) string) *UnavailableError {
	denied := errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES)
	full := errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EUSERS)
	is := func(sysctl, value string) bool {
		return read("/proc/sys/"+strings.ReplaceAll(sysctl, ".", "/")) == value
	}
	advice := "run the job without --confine, or on another machine"
	switch {
	case full && userNamespace && is("user.max_user_namespaces", "0"):
		advice = "the sysctl user.max_user_namespaces is 0. Raise it, or run the job as root"
	case full && is("user.max_net_namespaces", "0"):
		advice = "the sysctl user.max_net_namespaces is 0. Raise it"
	case full:
		advice = "the limit of namespaces is reached. Raise the sysctls user.max_user_namespaces and user.max_net_namespaces, in a container those of its host"
	case errors.Is(err, unix.EINVAL):
		advice = "this kernel lacks CONFIG_NET_NS or CONFIG_USER_NS. Run the job on another machine"
	case !denied && !errors.Is(err, unix.ENOSYS):
	case userNamespace && is("kernel.unprivileged_userns_clone", "0"):
		advice = "the sysctl kernel.unprivileged_userns_clone is 0. Set it to 1, or run the job as root"
	default:
		advice = adviseOnDenial(userNamespace && is("kernel.apparmor_restrict_unprivileged_userns", "1"), strings.Contains(read("/proc/self/status"), "\nSeccomp:\t2"))
	}
	return &UnavailableError{Err: err, Advice: advice}
}

// adviseOnDenial names both causes if both are in force, as in a container on Ubuntu.
func adviseOnDenial(appArmor, seccomp bool) string {
	var causes []string
	if seccomp {
		causes = append(causes, "a seccomp filter is in force, as in most containers. Allow clone with CLONE_NEWUSER and CLONE_NEWNET in the "+
			"container's seccomp profile, or set RestrictNamespaces=user net in the systemd unit")
	}
	if appArmor {
		causes = append(causes, "AppArmor restricts user namespaces (the sysctl kernel.apparmor_restrict_unprivileged_userns is 1). "+
			"Give forgeyard a profile with the rule `userns,`, or run the job as root")
	}
	if len(causes) == 0 {
		return "a chroot, or a security module such as SELinux or AppArmor, forbids it. See the kernel's audit log, or run the job as root outside a chroot"
	}
	return strings.Join(causes, ". Also, ")
}
