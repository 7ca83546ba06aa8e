package kernel_test

import (
	"testing"

	"github.com/forgeyard/concurrency/e2e/internal/short"
)

func TestMain(m *testing.M) {
	short.ExitIfSet()
	m.Run()
}
