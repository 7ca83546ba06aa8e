// Command forgeyard-enter starts a program in namespaces that its caller has made, and leaves it in the caller's user
// namespace. So a fenced job keeps its groups, the owners of files, and the other processes in /proc.
//
// It is the only program of Forgeyard with privileges:
//
//	setcap cap_sys_admin,cap_sys_chroot,cap_setpcap=p forgeyard-enter
//
// Only `forgeyard run` and a step of the GitHub Action start it, through package entrance.
//
// # Guarantees
//
//   - It joins only namespaces of a user namespace that its caller has made, directly below the caller's own
//     (TestEnter_RefusesTheNamespacesOfOthers).
//   - The program gets no capability, and inherits no descriptor of a namespace (TestEnter_LeavesNoRightAndNoDescriptor).
//   - It can gain no right, unless root has listed its user in /etc/forgeyard/allow-sudo and it joins no mount
//     namespace (TestEnter_AllowsSetuidOnlyForAListedUser).
//   - Even then a setuid program lacks CAP_NET_ADMIN (TestEnter_LeavesAListedUserNoCapability).
//   - The program keeps its groups, folder, variables and limit of the stack (TestEnter_KeepsTheProcessAsItIs).
//
// # Not guaranteed
//
// That a listed user cannot become root. It controls the network that sudo, and each command that sudo allows, would
// see.
//
// That the program cannot change the network that it joins. The kernel gives a user every capability over the
// namespaces that this user has made.
//
// To test it, as root:
//
//	go test ./sidecar/cmd/forgeyard-enter
package main
