package via_test

import (
	"testing"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

func TestMain(m *testing.M) {
	fixture.Main(m)
}
