// Package kernel boots Debian's own kernel in QEMU, and runs jobs in it as an ordinary user with `forgeyard dev`.
//
// The test needs no root, and the guest has no network device: its servers are in a network namespace. The clock
// of the guest counts instructions, so a busy host ends no lease. `deploy/deps install kernel` unpacks the kernel
// and AppArmor. The guest takes its other programs from the host, which must be Debian on amd64.
//
// One boot has three settings, in the order of testdata/steps.sh. The guest only reports the output and the exit
// code of each step, and TestDebianKernel judges them.
//
// # Guarantees
//
//   - Without the module sch_ingress or cls_bpf, a confined run exits with 117 before its command starts, names the
//     module, and leaves the scope free. A run without --confine works.
//   - With the modules, each row of testdata/rows.sh has the same result with and without --confine, and a job that
//     has lost its lease writes nothing.
//   - That also holds with the shipped AppArmor profile. No program of the user inherits its label, and the job and
//     its run can end a program that has a profile of its own.
//
// # Not guaranteed
//
// Ubuntu's restriction of user namespaces, which Debian's kernel lacks. SELinux, and systemd.
package kernel
