package cache

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// maxReceipts bounds what a node keeps and sends: the highest epochs are what
// counts as a witness.
const maxReceipts = 64

// ErrNoCopy says that receipts are in the cache, but not in their second file.
var ErrNoCopy = errors.New("cache: copy receipts")

// receipts has one for a scope at most, the highest epoch first. It never changes.
type receipts []node.Receipt

// Receipts returns the highest ones, at most maxReceipts.
func (c *Cache) Receipts() []node.Receipt { return slices.Clone(*c.receipts.Load()) }

// add stores r if it is among the highest, and returns the list with it. Otherwise it returns rs.
func (rs *receipts) add(tx *bbolt.Tx, r node.Receipt) (*receipts, error) {
	sameScope := func(other node.Receipt) bool { return other.Scope == r.Scope }
	at := sort.Search(len(*rs), func(i int) bool { return (*rs)[i].Epoch < r.Epoch })
	if at == maxReceipts || slices.ContainsFunc((*rs)[:at], sameScope) {
		return rs, nil
	}
	next := slices.Insert(slices.DeleteFunc(slices.Clone(*rs), sameScope), at, r)
	if len(next) > maxReceipts {
		if err := remove(tx, bucketReceipts, next[maxReceipts].Scope); err != nil {
			return nil, err
		}
		next = next[:maxReceipts]
	}
	return &next, put(tx, bucketReceipts, r.Scope, r)
}

func (c *Cache) receiptsPath() string { return filepath.Join(c.dir, "receipts.json") }

// mergeReceipts keeps the highest receipts of both files.
func (c *Cache) mergeReceipts() error {
	stored, err := all[node.Receipt](c, bucketReceipts, "receipt")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(c.receiptsPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var copied receipts
	if json.Unmarshal(text, &copied) == nil { // it is only a second copy
		stored = append(stored, copied...)
	}
	kept := &receipts{}
	err = c.db.Update(func(tx *bbolt.Tx) error {
		err := empty(tx, bucketReceipts)
		for i := 0; i < len(stored) && err == nil; i++ {
			kept, err = kept.add(tx, stored[i])
		}
		return err
	})
	c.receipts.Store(kept)
	return err
}

func (c *Cache) copyReceipts() error {
	text, err := json.Marshal(c.receipts.Load())
	if err == nil {
		err = atomicfile.Write(c.receiptsPath(), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoCopy, err)
	}
	return nil
}
