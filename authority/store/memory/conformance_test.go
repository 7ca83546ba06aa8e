package memory_test

import (
	"testing"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/authority/store/storetest"
)

// records is one database. Every Open is another replica.
type records struct{ db *memory.Database }

func (r records) Open(t testing.TB) store.Store {
	s := r.db.Open(memory.Options{MaxTTL: storetest.MaxTTL})
	t.Cleanup(func() { s.Close() })
	return s
}

func (r records) Waiting(testing.TB) int64 { return int64(r.db.Waiting()) }

func TestConformance(t *testing.T) {
	storetest.Run(t, func(testing.TB) storetest.DB {
		return records{memory.New(memory.Config{Now: time.Now})}
	})
}
