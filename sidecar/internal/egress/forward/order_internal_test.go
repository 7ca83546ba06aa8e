package forward

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestTurn_ThatEndsEarlyLetsNoLaterOnePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newTurnQueue()
		first := turns.join()
		refused := turns.join()
		last := turns.join()
		refused.end()
		synctest.Wait()
		select {
		case <-last.begun:
			require.FailNow(t, "the last turn has begun during the first")
		default:
		}
		first.end()
		<-last.begun
	})
}
