package atomicfile

import (
	"io/fs"
	"os"
)

// copyOwnerFromOldFile does nothing: no daemon of ours runs on Windows, whose files it would read.
func copyOwnerFromOldFile(*os.File, string, fs.FileMode) error { return nil }

// SyncDir does nothing: Windows cannot sync a directory.
func SyncDir(string) error { return nil }
