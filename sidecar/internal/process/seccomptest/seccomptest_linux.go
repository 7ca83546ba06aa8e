package seccomptest

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Call selects the system calls with this Number in which the bits of Mask in one argument have this Value. Without
// a Mask it selects all with that Number.
type Call struct {
	Number      uint32
	Argument    uint32 // counted from 0
	Mask, Value uint32
}

// Deny makes a call fail in this goroutine and in the programs that it starts. It locks the goroutine to its thread
// for good. It reads the low half of an argument on a little-endian machine.
func Deny(c Call, errno unix.Errno) error {
	const firstArgument, argumentBytes = 16, 8 // in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: c.Number, Jf: 4},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: firstArgument + c.Argument*argumentBytes},
		{Code: unix.BPF_ALU | unix.BPF_AND, K: c.Mask},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: c.Value, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread()
	err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	if err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, failure := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program)))
	if failure != 0 {
		return failure
	}
	return nil
}
