package clock

import (
	"fmt"
	"os"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/boottime"
)

func (system) Boot() boottime.Instant { return boottime.Instant(readClockNanos(unix.CLOCK_BOOTTIME)) }

func (system) Mono() time.Duration { return time.Duration(readClockNanos(unix.CLOCK_MONOTONIC)) }

// readClockNanos returns nanoseconds. The call fails only for a clock that the kernel
// lacks; then zero makes every deadline look far, so it must not be hidden.
// It never blocks, so it bypasses the scheduler, which unix.ClockGettime would notify twice.
func readClockNanos(id int32) int64 {
	var ts unix.Timespec
	if _, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(id), uintptr(unsafe.Pointer(&ts)), 0); err != 0 {
		panic("clock: read clock " + fmt.Sprint(id) + ": " + err.Error())
	}
	return ts.Nano()
}

// BootID returns the kernel's random identity of this boot.
func BootID() (string, error) {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}
