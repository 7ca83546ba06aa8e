package forward_test

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
)

func TestI11_AConnectionThatItsCallerSawEndSurvivesAKill(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	write(t, c, "flash")
	require.NoError(t, c.CloseWrite())
	d := <-conns
	_, err := io.ReadAll(d)
	require.NoError(t, err)
	write(t, d, "done")
	d.Close()
	_, err = io.ReadAll(c)
	require.NoError(t, err)
	require.Equal(t, []effect.State{effect.Succeeded}, egresstest.ListStatesAfterKill(t, filepath.Join(b.dir, "journal.db")))
}
