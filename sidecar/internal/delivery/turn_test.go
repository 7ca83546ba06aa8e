package delivery

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestTurn_ThatEndsEarlyLetsNoLaterOnePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurnQueue()
		first := turns.Join()
		refused := turns.Join()
		last := turns.Join()
		refused.End()
		synctest.Wait()
		select {
		case <-last.begun:
			require.FailNow(t, "the last turn has begun during the first")
		default:
		}
		first.End()
		<-last.begun
	})
}
