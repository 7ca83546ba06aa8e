//go:build linux

package confine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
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

// machine is what decides whether a process may have a namespace.
type machine struct {
	needsUserNamespace bool
	cannotMapRoot      bool                     // it is root, and lacks CAP_SETFCAP (user_namespaces(7))
	read               func(path string) string // a file of /proc
}

func readMachine() machine {
	cannotMapRoot := os.Geteuid() == 0 && !hasCapabilities(unix.CAP_SETFCAP)
	return machine{needsUserNamespace: needsUserNamespace(), cannotMapRoot: cannotMapRoot, read: readSetting}
}

func (m machine) hasSysctl(name, value string) bool {
	return m.read("/proc/sys/"+strings.ReplaceAll(name, ".", "/")) == value
}

// explainRefusal finds the likely cause of an error. The kernel has one code for several causes (clone(2)),
// so the settings of the machine decide.
func explainRefusal(err error, m machine) *UnavailableError {
	full := errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EUSERS)
	advice := "run the job on another machine"
	switch {
	case full && m.needsUserNamespace && m.hasSysctl("user.max_user_namespaces", "0"):
		advice = "the sysctl user.max_user_namespaces is 0. Raise it, or run the job as root"
	case full && m.hasSysctl("user.max_net_namespaces", "0"):
		advice = "the sysctl user.max_net_namespaces is 0. Raise it"
	case full:
		advice = "the limit of namespaces is reached. Raise the sysctls user.max_user_namespaces and user.max_net_namespaces, in a container those of its host"
	case errors.Is(err, unix.EINVAL):
		advice = "this kernel lacks CONFIG_NET_NS or CONFIG_USER_NS. Run the job on another machine"
	case !isDenial(err):
	case m.needsUserNamespace && m.hasSysctl("kernel.unprivileged_userns_clone", "0"):
		advice = "the sysctl kernel.unprivileged_userns_clone is 0. Set it to 1, or run the job as root"
	default:
		advice = m.adviseOnDenial()
	}
	return &UnavailableError{Err: err, Advice: advice}
}

// The advice for each cause of a denial.
const (
	seccompAdvice = "a seccomp filter is in force, as in most containers. For Docker, add `--security-opt seccomp=unconfined`. " +
		"For GitLab's runner, set `security_opt = [\"seccomp:unconfined\"]`. For a pod, set `seccompProfile: {type: Unconfined}`. " +
		"For a systemd unit, set `RestrictNamespaces=user net mnt`, and let its SystemCallFilter allow `@mount`"
	containerProfileAdvice = "an AppArmor profile is in force, as in most containers. For Docker, add `--security-opt apparmor=unconfined`. " +
		"For GitLab's runner, add `\"apparmor:unconfined\"` to security_opt. For a pod, set `appArmorProfile: {type: Unconfined}`"
	appArmorAdvice = "AppArmor restricts user namespaces (the sysctl kernel.apparmor_restrict_unprivileged_userns is 1). " +
		"Copy the profile /usr/share/forgeyard/apparmor/forgeyard, or apparmor/forgeyard of the archive, to /etc/apparmor.d. " +
		"Make sure that it has the path of this program, and run `sudo apparmor_parser -r /etc/apparmor.d/forgeyard`. Or run the job as root"
	rootAdvice = "root needs the capability SETFCAP for a user namespace. For Docker, add `--cap-add SETFCAP`, or run the job as another user"
)

// adviseOnDenial names all causes that are in force, as in a container on Ubuntu.
func (m machine) adviseOnDenial() string {
	var causes []string
	if m.hasSeccompFilter() {
		causes = append(causes, seccompAdvice)
	}
	if m.needsUserNamespace && m.hasSysctl("kernel.apparmor_restrict_unprivileged_userns", "1") {
		causes = append(causes, appArmorAdvice)
	}
	if m.needsUserNamespace && m.cannotMapRoot {
		causes = append(causes, rootAdvice)
	}
	return joinCauses(causes)
}

func joinCauses(causes []string) string {
	if len(causes) == 0 {
		return "a chroot, or a security module such as SELinux or AppArmor, forbids it. See the kernel's audit log, or run the job as root outside a chroot"
	}
	return strings.Join(causes, ". Also, ")
}

func (m machine) hasSeccompFilter() bool {
	return strings.Contains(m.read("/proc/self/status"), "\nSeccomp:\t2")
}

// readLabel returns the label that a security module has given to this process, or "". The first file exists from
// Linux 5.8 on.
func (m machine) readLabel() string {
	return cmp.Or(m.read("/proc/self/attr/apparmor/current"), m.read("/proc/self/attr/current"))
}

// hasEnforcedProfile is false for our own profile of AppArmor, whose mode is unconfined.
func (m machine) hasEnforcedProfile() bool { return strings.HasSuffix(m.readLabel(), " (enforce)") }

func isDenial(err error) bool {
	return errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES) || errors.Is(err, unix.ENOSYS)
}

// missingModuleError is the kernel's response to a kind of interface, queue or filter that it does not know.
type missingModuleError struct {
	error
	module string
}

// noteModule returns other errors as they are.
func noteModule(module string, err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
		return missingModuleError{error: err, module: module}
	}
	return err
}

// adviseOnStep returns the likely cause of a failure inside the namespace, and its cure.
func (m machine) adviseOnStep(err error) string {
	missing, lacksModule := errors.AsType[missingModuleError](err)
	switch {
	case lacksModule:
		return fmt.Sprintf("The kernel lacks the module %s. Install it and run `sudo modprobe %[1]s`, or use a kernel that has veth, sch_ingress and cls_bpf", missing.module)
	case errors.Is(err, errNoTemporaryFolder):
		return "Make /tmp or TMPDIR writable. For Docker, add `--tmpfs /tmp`"
	case errors.Is(err, unix.EAFNOSUPPORT):
		return "The kernel needs the module af_packet, and a systemd unit needs AF_NETLINK and AF_PACKET in RestrictAddressFamilies"
	case errors.Is(err, unix.ENOSPC) && m.hasSysctl("user.max_mnt_namespaces", "0"):
		return "The sysctl user.max_mnt_namespaces is 0. Raise it"
	case errors.Is(err, unix.ENOSPC):
		return "Raise the sysctls user.max_net_namespaces and user.max_mnt_namespaces, or make room in /tmp"
	case !isDenial(err):
		return "Run the job on another machine"
	}
	var causes []string
	if m.hasEnforcedProfile() {
		causes = append(causes, containerProfileAdvice)
	}
	if m.hasSeccompFilter() {
		causes = append(causes, seccompAdvice)
	}
	return "The likely cause: " + joinCauses(causes)
}
