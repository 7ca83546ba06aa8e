package measure

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Tick is the unit of the times in /proc: USER_HZ is 100 on every architecture that Go supports.
const Tick = 10 * time.Millisecond

// ProcessorTime returns the time that all threads of a process have run, without its children.
func ProcessorTime(pid int) (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED, as clock_getcpuclockid(3) builds the id
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|scheduled), &t); err != nil {
		return 0, fmt.Errorf("read the processor time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// TreeTime returns the processor time of a process and of all its descendants. The time of those
// that have ended is known in clock ticks only.
func TreeTime(pid int) (time.Duration, error) {
	sum, err := ProcessorTime(pid)
	if err != nil {
		return 0, err
	}
	ended, err := endedChildrenTime(pid)
	if err != nil {
		return 0, err
	}
	for _, child := range Children(pid) {
		if t, err := TreeTime(child); err == nil { // else it has just ended
			sum += t
		}
	}
	return sum + ended, nil
}

// endedChildrenTime adds the fields cutime and cstime of proc_pid_stat(5).
func endedChildrenTime(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	const cutime = 16 - 3 // the fields after the name begin with the third
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	var user, system int64
	if _, err := fmt.Sscan(fields[cutime]+" "+fields[cutime+1], &user, &system); err != nil {
		return 0, fmt.Errorf("read the status of process %d: %w", pid, err)
	}
	return time.Duration(user+system) * Tick, nil
}

// Children returns the children of all threads of a process.
func Children(pid int) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, list := range lists {
		text, _ := os.ReadFile(list) // empty if the thread has ended
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// Memory is what a process has in memory, in bytes.
type Memory struct {
	Own      float64 // allocated by the process
	Resident float64 // with the pages of its program and of mapped files, which the kernel can take back
	Peak     float64 // the most that was resident since the start, or since ResetPeakMemory
}

// MemoryOf reads the memory of a process.
func MemoryOf(pid int) (m Memory, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(text)) {
		for field, into := range map[string]*float64{"RssAnon:": &m.Own, "VmRSS:": &m.Resident, "VmHWM:": &m.Peak} {
			if n, _ := fmt.Sscanf(line, field+" %f kB", into); n == 1 {
				*into *= 1024
			}
		}
	}
	return m, err
}

// ResetPeakMemory sets the peak of a process to what is resident now.
func ResetPeakMemory(pid int) error {
	const resetPeak = "5" // proc_pid_clear_refs(5)
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeak), 0)
}
