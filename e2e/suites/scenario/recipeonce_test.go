package scenario_test

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

func TestReleaseRecipe_PublishesOnceFromTwoPipelines(t *testing.T) {
	t.Parallel()
	t.Run("guide", func(t *testing.T) {
		t.Parallel()
		startRecipeBench(t).racePipelines(readCodeBlock(t, "guides/once.md", "./publish"))
	})
	t.Run("help", func(t *testing.T) {
		t.Parallel()
		b := startRecipeBench(t)
		help := b.startCaller(0, "forgeyard once --help").requireExit(0)
		example := regexp.MustCompile(`address=.*\n.*`).FindString(help)
		b.racePipelines(example + ` && echo "$address"`)
	})
}

func (b *recipeBench) racePipelines(recipe string) {
	t := b.t
	b.writeFile("publish", "#!/bin/sh\necho $PIPELINE >>attempts; echo uploading; cat; exit ${CODE:-0}\n")

	// A pipeline that has waited for a failed attempt fails too, and another commit cannot take the version.
	failing := b.startCaller(0, recipe, "PIPELINE=1", "COMMIT=a", "CODE=7").waitForText("uploading")
	waiting := b.startCaller(1, recipe, "PIPELINE=2", "COMMIT=a").waitForText("waiting")
	failing.requireExit(7)
	waiting.requireExit(7)
	b.startCaller(1, recipe, "PIPELINE=3", "COMMIT=b").requireExit(117)

	first := b.startCaller(1, recipe, "PIPELINE=4", "COMMIT=a").waitForText("uploading")
	second := b.startCaller(0, recipe, "PIPELINE=5", "COMMIT=a").waitForText("waiting")
	require.Contains(t, first.requireExit(0), "registry/shop:1.4\n")
	require.Contains(t, second.requireExit(0), "registry/shop:1.4\n")
	late := b.startCaller(0, recipe, "PIPELINE=6", "COMMIT=a")
	require.Contains(t, late.requireExit(0), "registry/shop:1.4\n")
	require.Equal(t, "1\n4\n", poll.ReadText(filepath.Join(b.work, "attempts")))
}

func TestReleaseRecipe_DoesNotRepeatAKilledAttempt(t *testing.T) {
	t.Parallel()
	b := startRecipeBench(t)
	recipe := readCodeBlock(t, "guides/once.md", "./publish")
	b.writeFile("publish", "#!/bin/sh\nkill -KILL $$\n")
	b.startCaller(0, recipe, "COMMIT=a").requireExit(137)
	b.startCaller(1, recipe, "COMMIT=a").requireExit(118)
}
