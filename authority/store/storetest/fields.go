package storetest

import (
	"testing"

	"github.com/forgeyard/concurrency/authority/store/internal/fieldtest"
)

func fieldCases() []Case {
	return []Case{{"fields/each one is kept by an insert and by an update", testEveryFieldIsKept}}
}

func testEveryFieldIsKept(t *testing.T, b *Bench) { fieldtest.RequireKept(t, b.Store) }
