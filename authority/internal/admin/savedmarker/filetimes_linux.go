package savedmarker

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// readFileTimes estimates the creation by the last change of the inode, if the file system does not store it.
// A later chown then makes the file look like a copy.
func readFileTimes(path string) (fileTimes, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME|unix.STATX_CTIME|unix.STATX_MTIME, &st); err != nil {
		return fileTimes{}, fmt.Errorf("stat %s: %w", path, err)
	}
	toTime := func(t unix.StatxTimestamp) time.Time { return time.Unix(t.Sec, int64(t.Nsec)) }
	if st.Mask&unix.STATX_BTIME == 0 {
		return fileTimes{created: toTime(st.Ctime).Add(-maxWriteTime), modified: toTime(st.Mtime)}, nil
	}
	return fileTimes{created: toTime(st.Btime), modified: toTime(st.Mtime)}, nil
}
