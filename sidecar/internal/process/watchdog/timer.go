package watchdog

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// killTimer is one of the kernel's, which kills this process when it fires (timer_create(2)).
// It counts while the machine is awake: after a sleep the process has a chance first.
type killTimer struct{ id int32 }

// sigevent is struct sigevent. It has 64 bytes, whatever the size of a pointer.
type sigevent struct {
	value  uintptr
	signal int32
	notify int32 // 0, SIGEV_SIGNAL: to the whole process
	_      [56 - unsafe.Sizeof(uintptr(0))]byte
}

func newKillTimer() (killTimer, error) {
	var t killTimer
	e := sigevent{signal: int32(unix.SIGKILL)}
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&e)), uintptr(unsafe.Pointer(&t.id)))
	if errno != 0 {
		return t, fmt.Errorf("create timer: %w", errno)
	}
	return t, nil
}

// armIn disarms the timer if d is 0.
func (t killTimer) armIn(d time.Duration) error {
	spec := [2]unix.Timespec{1: unix.NsecToTimespec(int64(d))}
	if _, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(t.id), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		return fmt.Errorf("set timer: %w", errno)
	}
	return nil
}
