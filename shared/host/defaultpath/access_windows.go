package defaultpath

import (
	"io/fs"
	"os"
)

// What access asks for.
const (
	mayRead = iota
	mayWrite
)

// canAccess reports whether the file is there. Who may use it turns out when it is opened.
func canAccess(path string, _ uint32) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ownerIfOtherUser names nobody: the files have no owner that os knows of.
func ownerIfOtherUser(fs.FileInfo) string { return "" }
