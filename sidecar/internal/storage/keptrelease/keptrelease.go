//go:build linux

package keptrelease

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

	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxFileBytes is far above a release with all its times.
const maxFileBytes = 64 << 10

var (
	errDamaged   = errors.New("it is damaged")
	errOtherUser = errors.New("it is not a file of the sidecar's user")
	errOtherHold = errors.New("it is for another hold")
)

// Write stores a release in a file of Folder.Open, behind its checksum. It waits for the disk.
func Write(file *os.File, release *pb.LocalReleaseRequest) error {
	message, err := proto.Marshal(release)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(message)
	if _, err := file.WriteAt(append(sum[:], message...), 0); err != nil {
		return err
	}
	return file.Sync()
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

// Read returns nil if the run of a hold has kept no release.
func (f Folder) Read(key ownership.Key) (*pb.LocalReleaseRequest, error) {
	path := f.joinPath(key)
	content, err := readOwnFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(content) == 0 {
		return nil, nil
	}
	var release *pb.LocalReleaseRequest
	if err == nil {
		release, err = decodeRelease(content, key)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return release, nil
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

func decodeRelease(content []byte, key ownership.Key) (*pb.LocalReleaseRequest, error) {
	if len(content) < sha256.Size {
		return nil, errDamaged
	}
	message := content[sha256.Size:]
	if sha256.Sum256(message) != [sha256.Size]byte(content) {
		return nil, errDamaged
	}
	release := &pb.LocalReleaseRequest{}
	if err := proto.Unmarshal(message, release); err != nil {
		return nil, err
	}
	if release.GetHoldKey() != key.Secret() {
		return nil, errOtherHold
	}
	return release, nil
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
