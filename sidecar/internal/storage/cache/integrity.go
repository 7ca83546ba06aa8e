package cache

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"os"

	"go.etcd.io/bbolt"
)

// A header of bbolt follows the head of its page, and ends with the FNV-1a sum of its other fields
// (bbolt, internal/common/meta.go).
const (
	headerOffset = 16
	headerFields = 56
)

// CheckIntact returns an error if a file of the sidecar is truncated, or one of its two headers is damaged.
// bbolt would use the other header silently. That loses the last commit, and after a kill it
// leads to overwritten pages, which bbolt can read for ever.
func CheckIntact(tx *bbolt.Tx) error {
	f, err := os.Open(tx.DB().Path())
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() < tx.Size() {
		return fmt.Errorf("%d bytes of %d are left", info.Size(), tx.Size())
	}
	for page := range 2 {
		var header [headerFields + 8]byte
		if _, err := f.ReadAt(header[:], int64(page*tx.DB().Info().PageSize+headerOffset)); err != nil {
			return err
		}
		sum := fnv.New64a()
		sum.Write(header[:headerFields])
		if sum.Sum64() != binary.NativeEndian.Uint64(header[headerFields:]) {
			return fmt.Errorf("the header in page %d has a wrong checksum", page)
		}
	}
	return nil
}
