package domaincache

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// File is a RestoreMarker on disk. A file of another authority counts as empty.
type File struct {
	Path      string
	Authority string // its id
}

var _ RestoreMarker = File{}

type fileContent struct {
	Authority string       `json:"authority"`
	State     domain.State `json:"state"`
}

// Load implements RestoreMarker.
func (f File) Load() (domain.State, error) {
	text, err := os.ReadFile(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return domain.State{}, nil
	}
	var c fileContent
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return domain.State{}, fmt.Errorf("read %s: %w", f.Path, err)
	}
	if c.Authority != f.Authority {
		return domain.State{}, nil
	}
	return c.State, nil
}

// Save implements RestoreMarker. If it fails, it removes the file. Otherwise, after a restore, the site
// would mistake the outdated file for the newest state. A site that has no file asks the other sites.
func (f File) Save(s domain.State) error {
	text, err := json.Marshal(fileContent{f.Authority, s})
	if err == nil {
		err = os.MkdirAll(filepath.Dir(f.Path), 0o700)
	}
	if err == nil {
		err = atomicfile.Write(f.Path, text, 0o600)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", f.Path, err), f.removeOutdated())
	}
	return nil
}

func (f File) removeOutdated() error {
	err := os.Remove(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(f.Path))
	}
	if err != nil {
		return fmt.Errorf("remove the outdated file: %w", err)
	}
	return nil
}
