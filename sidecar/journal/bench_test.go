package journal_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/effect"
)

func BenchmarkBegin(b *testing.B) {
	for _, writers := range []int{1, 16, 64} {
		b.Run(fmt.Sprintf("group-commit/%d", writers), func(b *testing.B) {
			j := open(b, config(b))
			each(b, writers, func(id string) error { return j.Begin(context.Background(), intent(id)) })
		})
		b.Run(fmt.Sprintf("update-per-call/%d", writers), func(b *testing.B) {
			db := plain(b)
			each(b, writers, func(id string) error { return db.Update(put(id)) })
		})
		b.Run(fmt.Sprintf("bbolt-batch/%d", writers), func(b *testing.B) {
			db := plain(b)
			each(b, writers, func(id string) error { return db.Batch(put(id)) })
		})
	}
}

// BenchmarkEffect is all that the journal does for one request.
func BenchmarkEffect(b *testing.B) {
	for _, writers := range []int{1, 16, 64} {
		b.Run(fmt.Sprint(writers), func(b *testing.B) {
			j := open(b, config(b))
			each(b, writers, func(id string) error {
				err := j.Begin(context.Background(), intent(id))
				j.Settle(id, effect.Succeeded, "", 200)
				j.AppendOutcomes()
				return err
			})
		})
	}
}

func plain(b *testing.B) *bbolt.DB {
	db, err := bbolt.Open(filepath.Join(b.TempDir(), "plain.db"), 0o600, nil)
	require.NoError(b, err)
	b.Cleanup(func() { db.Close() })
	return db
}

func put(id string) func(*bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists([]byte("effects"))
		if err != nil {
			return err
		}
		return bucket.Put([]byte(id), make([]byte, 300))
	}
}

// each spreads b.N calls over the writers.
func each(b *testing.B, writers int, call func(id string) error) {
	b.ResetTimer()
	ids := make(chan string, writers)
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for id := range ids {
				if err := call(id); err != nil {
					b.Error(err)
				}
			}
		})
	}
	for i := range b.N {
		ids <- fmt.Sprintf("%012d", i)
	}
	close(ids)
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "intents/s")
}
