// Command forgeyard-enter starts a program in namespaces that its caller has made, and leaves it in the caller's user
// namespace. So a confined job keeps its groups, the owners of files, and the other processes in /proc.
//
// It is the only program of Forgeyard with privileges:
//
//	setcap cap_sys_admin,cap_sys_chroot=p forgeyard-enter
//
// Only `forgeyard run` starts it, through package entrance.
//
// # Guarantees
//
//   - It joins no namespace of the machine or of another user (TestEnter_RefusesTheNamespacesOfOthers).
//   - The program gets no capability, can gain none, and inherits no descriptor of a namespace
//     (TestEnter_LeavesNoRightAndNoDescriptor).
//   - The program keeps its groups, folder, variables and limit of the stack (TestEnter_KeepsTheProcessAsItIs).
//
// # Not guaranteed
//
// That a setuid program works. The caller controls the network and the mounts that it would see.
//
// To test it, as root:
//
//	go test ./sidecar/cmd/forgeyard-enter
package main
