package story_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/sim/draw"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

func TestAStoryIsReadAsItWasPrinted(t *testing.T) {
	for seed := range uint64(20) {
		s := draw.Story(seed)
		read, err := story.Parse(s.String())
		require.NoError(t, err)
		require.Equal(t, s, read)
	}
}

func TestAMistakeNamesItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"# why\n1s crash":        "line 2: must have a time, a verb and a subject",
		"soon crash a":           `line 1: time: invalid duration "soon"`,
		"1s burn a":              `line 1: verb "burn"`,
		"1s crash a hard":        `line 1: option "hard" of crash: does not exist`,
		"1s crash a writes=some": `line 1: option "writes=some" of crash`,
		"2s crash a\n1s crash b": "line 2: time 1s: must not be before",
	} {
		_, err := story.Parse(text)
		require.ErrorContains(t, err, want)
	}
}

func TestShrinkKeepsOnlyWhatMatters(t *testing.T) {
	long := append(draw.Story(1), story.Line{At: time.Hour, Do: story.Crash{Node: "z", For: 3200 * time.Millisecond, Writes: 4}})
	short := story.Shrink(long, func(s story.Story) bool {
		return slices.ContainsFunc(s, func(l story.Line) bool {
			crash, _ := l.Do.(story.Crash)
			return crash.Node == "z" && crash.For > time.Second
		})
	})
	require.Len(t, short, 1)
	require.Equal(t, "crash z for=3s", story.Sentence(short[0].Do))
}
