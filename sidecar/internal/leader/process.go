package leader

import (
	"math/rand/v2"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// process is a caller and its user.
type process struct {
	observe.Process
	uid uint32
}

// isAlive is also true if the kernel cannot tell.
func (p process) isAlive() bool { return p.State() != observe.Gone }

// mark says under which hold a process was started. 0 is no mark.
//
// The sidecar sets a new mark on each process that it elects, and the kernel copies it at every fork. So
// whatever an old child starts has the old mark. Start times could not replace this: they are rounded to
// 10 ms, and a leader that adopts orphans seems to have started them itself.
//
// The mark is the soft limit of markResource.
type mark uint64

// markResource is RLIMIT_LOCKS, which Linux has not enforced since 2.4.25 (getrlimit(2)). gVisor lets nobody set
// that, so there it is RLIMIT_RSS. That is not enforced either, but some programs size their buffers by it.
var markResource = sync.OnceValue(func() int {
	var own unix.Rlimit
	err := unix.Prlimit(0, unix.RLIMIT_LOCKS, nil, &own)
	if err == nil {
		err = unix.Prlimit(0, unix.RLIMIT_LOCKS, &own, nil)
	}
	if err != nil {
		return unix.RLIMIT_RSS
	}
	return unix.RLIMIT_LOCKS
})

// Marks are random, because one process may lead at several sidecars. They fit a limit of 32 bits.
const (
	minMark mark = 1 << 30
	maxMark mark = 1<<31 - 1
)

// setNewMark changes the mark of p, and of no process that p has already started.
func (p process) setNewMark() (mark, error) {
	limit, err := p.readMarkLimit()
	if err != nil {
		return 0, err
	}
	m := minMark + rand.N(maxMark-minMark)
	limit.Cur = uint64(m)
	if err := unix.Prlimit(p.PID, markResource(), &limit, nil); err != nil {
		return 0, os.NewSyscallError("prlimit", err)
	}
	return m, nil
}

// readMark also returns 0 for a process that has ended.
func (p process) readMark() mark {
	limit, err := p.readMarkLimit()
	m := mark(limit.Cur)
	if err != nil || m < minMark || m > maxMark {
		return 0
	}
	return m
}

func (p process) readMarkLimit() (limit unix.Rlimit, _ error) {
	if err := unix.Prlimit(p.PID, markResource(), nil, &limit); err != nil {
		return limit, os.NewSyscallError("prlimit", err)
	}
	if !p.isAlive() { // the limit is that of a process that has reused the pid
		return limit, os.ErrProcessDone
	}
	return limit, nil
}
