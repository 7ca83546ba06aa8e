package authority

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/shared/conffile"
)

// CheckFiles tries what Run will need of the disk, as the user of this process: it
// reads keys and certificates, refuses those that have expired at now, and checks whether
// the embedded store can be written. It reports every problem by its field, and changes nothing.
func (c Config) CheckFiles(now time.Time) error {
	var p conffile.Problems
	for _, load := range []func() (staticCert, error){c.TLS.loadServerCert, c.TLS.loadLongestValidCA} {
		l, err := load()
		if err == nil {
			err = l.checkNotExpired(now)
		}
		p.Add(l.field, err)
	}
	if _, err := readReceiptKeys(c.ReceiptKeyFile); err != nil {
		p.Add("receipt_key_file", err)
	}
	if c.Store.Kind == StoreSQLite {
		c.Store.checkFiles(&p)
	}
	return p.Err()
}

// checkFiles follows the first start: only that one makes folders.
func (s StoreConfig) checkFiles(p *conffile.Problems) {
	p.Add("store.path", conffile.CheckFolder(filepath.Dir(s.Path)))
	markerDir := filepath.Dir(s.MemoryPath)
	if _, err := os.Stat(s.Path); err == nil {
		if _, err := os.Stat(markerDir); errors.Is(err, fs.ErrNotExist) {
			p.Addf("store.memory_path", "%s does not exist, although the database does: is a disk not mounted?", markerDir)
			return
		}
		if f, err := os.OpenFile(s.Path, os.O_RDWR, 0); err != nil {
			p.Add("store.path", err)
		} else {
			f.Close()
		}
	}
	p.Add("store.memory_path", conffile.CheckFolder(markerDir))
}
