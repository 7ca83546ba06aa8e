package agenda_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
)

func TestTasksInterleaveInTheOrderOfTime(t *testing.T) {
	var a agenda.Agenda
	var seen []string
	every := func(name string, d time.Duration) {
		for a.Sleep(d) {
			seen = append(seen, fmt.Sprint(name, " ", a.Now()))
		}
		seen = append(seen, name+" ends")
	}
	a.Go(func() { every("fast", time.Second) })
	a.Go(func() { every("slow", 2*time.Second) })
	for range 4 {
		require.True(t, a.Step())
	}
	a.Close()
	require.Equal(t, []string{"fast 1s", "slow 2s", "fast 2s", "fast 3s", "fast ends", "slow ends"}, seen)
}
