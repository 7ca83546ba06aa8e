package doctor

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestCheckDataLoss_NamesWhatIsPossiblyLostForADay(t *testing.T) {
	t.Parallel()
	f := &facts{peers: []peer{{}}}
	f.Now = time.Unix(1e9, 0)
	require.Empty(t, checkDataLoss(f).findings)

	f.rules.DataLoss = &lease.DataLoss{At: f.Now.Add(-time.Hour)}
	require.Contains(t, checkDataLoss(f).findings[0].Evidence, "Possibly lost: revocations")
	f.Now = f.Now.Add(dataLossShown)
	require.Empty(t, checkDataLoss(f).findings)

	f.restrictions.MarkerErr = errors.New("no space left")
	require.Contains(t, checkDataLoss(f).findings[0].Evidence, "cannot write its file")
}
