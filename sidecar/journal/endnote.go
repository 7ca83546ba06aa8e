package journal

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
	"github.com/forgeyard/concurrency/sidecar/journal/sharedintent"
)

// endNote is a file in memory that says how far the log has got. It outlasts the process but not the boot, and no
// fault of the disk reaches it. A missing note proves nothing, so losing it is safe. Other users can write to its folder.
type endNote struct {
	path string // empty: the machine has no such folder
	file *os.File
}

func newEndNote(memoryDir, journalID string) endNote {
	if memoryDir == "" {
		return endNote{}
	}
	return endNote{path: filepath.Join(memoryDir, "forgeyard-journal-"+journalID)}
}

func toLogEnd(p wal.Position) sharedintent.LogEnd {
	return sharedintent.LogEnd{Log: p.Run(), Records: p.Records()}
}

func (n *endNote) write(end sharedintent.LogEnd) (err error) {
	if n.file == nil {
		if n.file, err = os.OpenFile(n.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
	}
	text := binary.BigEndian.AppendUint64(nil, end.Log)
	text = binary.BigEndian.AppendUint64(text, end.Records)
	_, err = n.file.WriteAt(text, 0)
	return err
}

func (n *endNote) remove() {
	if n.file != nil {
		n.file.Close()
		n.file = nil
		_ = os.Remove(n.path) // what stays is still true, because no connection skips its sync without a new note
	}
}

// readAndRemove returns the note of the previous process. It returns the zero LogEnd if this user has left none.
func (n *endNote) readAndRemove() (end sharedintent.LogEnd) {
	file, err := os.OpenFile(n.path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return sharedintent.LogEnd{}
	}
	n.file = file
	defer n.remove()
	info, err := file.Stat()
	isOwn := err == nil && info.Sys().(*syscall.Stat_t).Uid == uint32(os.Geteuid())
	if !isOwn || binary.Read(file, binary.BigEndian, &end) != nil {
		return sharedintent.LogEnd{}
	}
	return end
}
