package sim_test

import (
	"flag"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/sim"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

var messages = flag.Bool("messages", false, "print every message of a story")

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // little survives a history
	m.Run()
}

func TestStories(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	detail := agenda.Outline
	if *messages {
		detail = agenda.Messages
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			h := sim.Play(parseStory(t, string(text)), detail)
			t.Log("\n" + strings.Join(h.Notes, "\n"))
			if h.Verdict.Broken() {
				t.Errorf("the story breaks %s", h.Verdict)
			}
		})
	}
}

func parseStory(t *testing.T, text string) story.Story {
	t.Helper()
	s, err := story.Parse(text)
	require.NoError(t, err)
	return s
}

// TestABrokenPromiseIsExplained with a clock that is far worse than the design allows.
func TestABrokenPromiseIsExplained(t *testing.T) {
	text := sim.Explain(parseStory(t, `
		0s  authority east replicas=2
		0s  node a
		0s  node b
		0s  node c jitter=20ms
		1s  run first on=a scopes=test-account:pool calls=1 each=1m
		2s  drift a percent=-50
		3s  crash c for=4s
		4s  partition a for=1m
		5s  run second on=b scopes=test-account:pool wait=1m calls=3`))
	require.Contains(t, text, "# I5: first sends a call under lease 1 of pool, after the grant of lease 2 of pool\n")
	require.NotContains(t, text, "crash")
	require.Equal(t, "I5", sim.Play(parseStory(t, text), agenda.Nothing).Verdict.Promise)
}

func TestAStoryThatIsWrongFails(t *testing.T) {
	const start = "0s authority east\n0s node a\n1s run job on=a scopes=environment:prod\n"
	for line, want := range map[string]string{
		"9s expect job is=lost": "expect: job is done, not lost",
		"9s crash b":            `story: "b" is no authority or node of the story`,
		"9s kill-site east":     "story: kill-site: east has joined no other site",
		"9s kill other":         `story: job "other" has not started`,
	} {
		require.Equal(t, want, sim.Play(parseStory(t, start+line), agenda.Nothing).Verdict.String())
	}
}
