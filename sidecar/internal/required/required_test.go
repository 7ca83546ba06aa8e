package required_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/required"
)

type config struct {
	Name    string
	List    []string
	Hook    func()
	Counter *int
	Output  io.Writer
}

func TestFields_NamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]config{
		"Hook":    {Counter: new(1), Output: io.Discard},
		"Counter": {Hook: func() {}, Output: io.Discard},
		"Output":  {Hook: func() {}, Counter: new(1)},
	} {
		require.PanicsWithValue(t, "required_test.config."+name+" is required", func() { required.Fields(cfg) })
		require.NotPanics(t, func() { required.Fields(cfg, name) }, name)
	}
}
