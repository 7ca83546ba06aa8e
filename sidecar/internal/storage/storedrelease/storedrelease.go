//go:build linux

package storedrelease

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxFileBytes is far above a release with all its times.
const maxFileBytes = 64 << 10

var (
	errDamaged   = errors.New("it is damaged, or is for another hold")
	errOtherUser = errors.New("it is not a file of the sidecar's user")
)

// Write stores the encoded release of a hold in a file of Folder.Open. It waits for the disk.
func Write(file *os.File, holdKey string, release []byte) error {
	sum := computeChecksum(holdKey, release)
	if _, err := file.WriteAt(append(sum[:], release...), 0); err != nil {
		return err
	}
	return file.Sync()
}

// computeChecksum includes the key, so that only who has the hold can write its release.
func computeChecksum(holdKey string, release []byte) [sha256.Size]byte {
	return sha256.Sum256(append([]byte(holdKey), release...))
}

// Folder is the path of the folder with the files.
type Folder string

// In returns the folder of a sidecar.
func In(dataDir string) Folder { return Folder(filepath.Join(dataDir, "releases")) }

func formatName(key ownership.Key) string {
	sum := sha256.Sum256([]byte(key.Secret())) // the key is a secret, and errors have the name
	return hex.EncodeToString(sum[:16])
}

func (f Folder) joinPath(key ownership.Key) string { return filepath.Join(string(f), formatName(key)) }

// Open returns the file of a hold for writing. It makes the file if there is none.
func (f Folder) Open(key ownership.Key) (*os.File, error) {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(f.joinPath(key), os.O_WRONLY|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
}

// Read returns what Write was given, or nil if the run of a hold has kept no release.
func (f Folder) Read(key ownership.Key) ([]byte, error) {
	path := f.joinPath(key)
	content, err := readOwnFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", path, err)
	case len(content) == 0:
		return nil, nil
	case !hasValidChecksum(content, key):
		return nil, fmt.Errorf("read %s: %w", path, errDamaged)
	}
	return content[sha256.Size:], nil
}

func readOwnFile(path string) ([]byte, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0) // a pipe would block
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if !info.Mode().IsRegular() || owner != os.Geteuid() {
		return nil, errOtherUser
	}
	return io.ReadAll(io.LimitReader(file, maxFileBytes))
}

func hasValidChecksum(content []byte, key ownership.Key) bool {
	if len(content) < sha256.Size {
		return false
	}
	return computeChecksum(key.Secret(), content[sha256.Size:]) == [sha256.Size]byte(content)
}

// Remove deletes the file of a hold, if it has one.
func (f Folder) Remove(key ownership.Key) {
	_ = os.Remove(f.joinPath(key)) // else the next start does it
}

// RemoveOthers deletes the files of all holds but these.
func (f Folder) RemoveOthers(keys []ownership.Key) {
	isNeeded := map[string]bool{}
	for _, key := range keys {
		isNeeded[formatName(key)] = true
	}
	files, _ := os.ReadDir(string(f)) // the folder may be missing
	for _, file := range files {
		if !isNeeded[file.Name()] {
			_ = os.Remove(filepath.Join(string(f), file.Name())) // nothing reads what stays
		}
	}
}
