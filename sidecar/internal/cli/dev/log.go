//go:build linux

package dev

import (
	"os"
	"strings"
	"sync"
)

const (
	// logName is the log of both daemons, in the directory of the dev authority.
	logName = "dev.log"
	// maxLogBytes is the size at which the log becomes dev.log.1, and replaces the file of that name.
	maxLogBytes = 1 << 20

	// How much of its log is shown when a daemon fails.
	maxTailBytes = 8 << 10
	maxTailLines = 10
)

// logFile is a log of bounded size. It is safe for concurrent use.
type logFile struct {
	path string
	mu   sync.Mutex
}

// appendText opens the file for each text. That is cheap enough for warnings, and lets a user delete it.
func (l *logFile) appendText(text []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	info, err := os.Stat(l.path)
	if err == nil && info.Size()+int64(len(text)) > maxLogBytes {
		if err := os.Rename(l.path, l.path+".1"); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.Write(text)
	return err
}

// daemonLog is the standard error of one daemon. It keeps the end, which says why the daemon has failed.
type daemonLog struct {
	file *logFile
	tail []byte
}

// Write never fails. With a full disk, the tail must still get the daemon's last message.
func (l *daemonLog) Write(text []byte) (int, error) {
	_ = l.file.appendText(text)
	l.tail = append(l.tail, text...)
	l.tail = l.tail[max(0, len(l.tail)-maxTailBytes):]
	return len(text), nil
}

// lastLines must not be called before the daemon has ended.
func (l *daemonLog) lastLines() string {
	lines := strings.Split(strings.TrimSpace(string(l.tail)), "\n")
	return strings.Join(lines[max(0, len(lines)-maxTailLines):], "\n")
}
