package overwrite

import (
	"bytes"
	"errors"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	sectorSize = 512
	// newFileEvery keeps the file young, because `recover` tells a copy by the time of its creation.
	newFileEvery = 10
)

// Writer overwrites one file. The zero value is ready for use.
type Writer struct{ calls atomic.Uint64 }

// Try replaces the JSON text in the file at path. If it returns false, the caller must write a new file.
// That is so if the file is missing or too short, after an error, and at every tenth call.
func (w *Writer) Try(path string, text []byte) bool {
	if w.calls.Add(1)%newFileEvery == 0 {
		return false
	}
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_DSYNC|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Size() < int64(len(text)) || info.Size() > sectorSize {
		f.Close()
		return false
	}
	padded := bytes.Repeat([]byte(" "), int(info.Size()))
	copy(padded, text)
	_, err = f.WriteAt(padded, 0)
	return errors.Join(err, f.Close()) == nil
}
