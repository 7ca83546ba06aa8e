// Package kernel boots Debian's own kernel in QEMU, and runs jobs in it as an ordinary user.
//
// The tests need no root. `deploy/deps install kernel` unpacks the kernel and AppArmor. A guest takes its other
// programs from the host, which must be Debian on amd64.
//
// The guest of TestDebianKernel runs `forgeyard dev`, and has no network device: its servers are in a network
// namespace. Its clock counts instructions, so a busy host ends no lease. One boot has three settings, in the order
// of testdata/steps.sh. The guest only reports the output and the exit code of each step, and the test judges them.
//
// The guests of the other tests are runners of a team, and QEMU pauses them. They run in real time, and take commands
// from the test. The authority, a second runner and the service are on the loopback of the host, which a guest reaches
// through the user-mode network of QEMU. BenchmarkWitness measures in such a guest what its witness costs.
//
// # Guarantees
//
//   - Without the module sch_ingress or cls_bpf, a confined run exits with 117 before its command starts, names the
//     module, and leaves the scope free. A run with --lock-only works.
//   - With the modules, each row of testdata/rows.sh has the same result with and without --confine, and a job that
//     has lost its lease writes nothing.
//   - That also holds with the shipped AppArmor profile. No program of the user inherits its label, and the job and
//     its run can end a program that has a profile of its own.
//   - If a guest is paused until a successor has written, each writer of its job lands at most one more write. That
//     also holds if the authority is out of reach at the wake. With the hardware clock hidden, each lands more.
//   - A host that stalls the guest before each pause changes nothing about that, and fails no write (LONG=1).
//   - Pauses of 3 s and settings of the hardware clock fail no write, with or without a grace. They block no scope,
//     not even that of a job which has an ssh session and then fails.
//
// # Not guaranteed
//
// Ubuntu's restriction of user namespaces, which Debian's kernel lacks. SELinux, and systemd. KVM, and other
// hypervisors than QEMU.
package kernel
