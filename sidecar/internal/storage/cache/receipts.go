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

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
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

// addReceipt stores r if it is among the highest.
func (b *batch) addReceipt(r node.Receipt) error {
	rs := *b.receipts
	sameScope := func(other node.Receipt) bool { return other.Scope == r.Scope }
	at := sort.Search(len(rs), func(i int) bool { return rs[i].Epoch < r.Epoch })
	if at == maxReceipts || slices.ContainsFunc(rs[:at], sameScope) {
		return nil
	}
	next := slices.Insert(slices.DeleteFunc(slices.Clone(rs), sameScope), at, r)
	if len(next) > maxReceipts {
		b.delete(bucketReceipts, next[maxReceipts].Scope)
		next = next[:maxReceipts]
	}
	b.receipts = &next
	return b.put(bucketReceipts, r.Scope, r)
}

func (c *Cache) receiptsPath() string { return filepath.Join(c.dir, "receipts.json") }

// mergeReceipts keeps the highest receipts of both files.
func (c *Cache) mergeReceipts() error {
	stored, err := readBucket[node.Receipt](c, bucketReceipts, "receipt")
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
	b, err := batch{receipts: &receipts{}}, nil
	for _, r := range stored {
		if r.Scope != "" {
			err = errors.Join(err, b.addReceipt(r))
		}
	}
	c.receipts.Store(b.receipts)
	c.copied = b.receipts
	if slices.ContainsFunc(*b.receipts, copied.lacks) {
		c.copied = nil
	}
	storeErr := c.commit(c.db, func(tx *bbolt.Tx) error { return errors.Join(clearBucket(tx, bucketReceipts), b.applyEdits(tx)) })
	if atomicfile.NoSpace(storeErr) { // each receipt is in one of the files, and the next start merges them
		return err
	}
	return errors.Join(err, storeErr)
}

func (rs receipts) lacks(r node.Receipt) bool {
	return !slices.ContainsFunc(rs, func(other node.Receipt) bool { return other.Scope == r.Scope && other.Epoch == r.Epoch })
}

// copyReceipts brings the second file up to date.
func (c *Cache) copyReceipts() error {
	present := c.receipts.Load()
	if present == c.copied {
		return nil
	}
	text, err := json.Marshal(present)
	if err == nil {
		err = atomicfile.Write(c.receiptsPath(), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoCopy, err)
	}
	c.copied = present
	return nil
}
