package transport

import (
	"context"
	"errors"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func TestAllWhoComeDuringAReadShareTheNextOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		results := make(chan string)
		p := newCardReader(clock.System(), func(context.Context) (domain.Card, error) { return domain.Card{Name: <-results}, nil })
		var callers sync.WaitGroup
		come := func(want string) {
			callers.Go(func() {
				c, _ := p.awaitFreshCard(t.Context())
				assert.Equal(t, want, c.Name)
			})
			synctest.Wait()
		}
		come("first")
		for range 100 {
			come("second")
		}
		results <- "first"
		results <- "second"
		callers.Wait()
		<-clock.System().NewTimer(2 * readPause).C()
		require.Nil(t, p.takePendingRead(), "no third read is due")
	})
}

func TestAnInternalErrorStaysInTheLog(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.DebugLevel)
	s := &server{
		log: zap.New(core),
		reads: newCardReader(clock.System(), func(context.Context) (domain.Card, error) {
			return domain.Card{}, errors.New("connect to db.internal")
		}),
	}
	w := httptest.NewRecorder()
	s.handleCard(w, httptest.NewRequest("GET", cardPath, nil))
	require.Equal(t, 503, w.Code)
	require.JSONEq(t, `{"refusal": "that site cannot use its database now"}`, w.Body.String())
	require.Equal(t, "connect to db.internal", logs.All()[0].ContextMap()["error"])
}
