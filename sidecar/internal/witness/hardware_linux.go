package witness

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Sysfs has the clock, because the sidecar's unit hides /dev/rtc0, and only one process can open that.
const (
	clockFolder = "sys/class/rtc/rtc0"
	cpuFile     = "proc/cpuinfo"
)

// OpenHardwareClock returns nil unless the machine below root has a hardware clock that a hypervisor emulates. Nobody
// pauses a real machine, and its clock may be on a slow bus. Call closeClock in each case.
func OpenHardwareClock(root string) (_ HardwareClock, closeClock func(), _ error) {
	if !hasEmulatedClock(root) {
		return nil, func() {}, nil
	}
	file, err := os.Open(filepath.Join(root, clockFolder, "since_epoch"))
	if err != nil {
		return nil, func() {}, fmt.Errorf("open hardware clock: %w", err)
	}
	read := func() (int64, error) { return readSeconds(file) }
	return read, func() { file.Close() }, nil
}

func hasEmulatedClock(root string) bool {
	driver, _ := os.ReadFile(filepath.Join(root, clockFolder, "name")) // a machine without the file has no clock
	switch {
	case bytes.HasPrefix(driver, []byte("rtc-pl031")): // of ARM guests
		return true
	case bytes.HasPrefix(driver, []byte("rtc_cmos")):
		return hasHypervisorFlag(root)
	}
	return false
}

// hasHypervisorFlag reads only as far as the flags of the first CPU, because a large machine has hundreds.
func hasHypervisorFlag(root string) bool {
	file, err := os.Open(filepath.Join(root, cpuFile))
	if err != nil {
		return false
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "flags") {
			return slices.Contains(strings.Fields(lines.Text()), "hypervisor")
		}
	}
	return false
}

// readSeconds reads from the start of the file, which makes sysfs ask the driver again.
func readSeconds(file *os.File) (int64, error) {
	var text [32]byte
	var n int
	var readErr error
	raw, err := file.SyscallConn() // ReadAt would ask twice, to find the end of the file
	if err == nil {
		err = raw.Control(func(fd uintptr) { n, readErr = unix.Pread(int(fd), text[:], 0) })
	}
	if err = cmp.Or(err, readErr); err != nil {
		return 0, fmt.Errorf("read %s: %w", file.Name(), err)
	}
	return strconv.ParseInt(string(bytes.TrimSpace(text[:n])), 10, 64)
}
