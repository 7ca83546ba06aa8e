package show

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

func render(t *testing.T, g *Grid) string {
	t.Helper()
	var out strings.Builder
	require.NoError(t, g.Write(&out))
	return out.String()
}

func newBlockedTable(width int, reason string) *Grid {
	g := &Grid{Width: width}
	g.Header("SCOPE", "EPOCH", "WHY", "NODE", "UNTIL", "REQUEST")
	g.Row("acme/environment:prod", epoch.Epoch(101038<<40+15), reason, "東京-1", "", "01JF8Z6M000000000000000001")
	g.Job(&pb.Origin{By: "ada", Link: "https://ci.example.com/jobs/4711"})
	return g
}

func TestFit_MovesSentencesAndLastColumnsBelowTheRow(t *testing.T) {
	t.Parallel()
	require.Equal(t, `SCOPE                  EPOCH      NODE
acme/environment:prod  101038.15  東京-1
    why: the job was cancelled during a rollout. Run
      `+"`forgeyard explain acme/environment:prod`"+`
    request: 01JF8Z6M000000000000000001
    job: started by ada, https://ci.example.com/jobs/4711
`, render(t, newBlockedTable(64, "the job was cancelled during a rollout. Run `forgeyard explain acme/environment:prod`")))
}

func TestWrite_KeepsEachRowInOneLineOfAPipe(t *testing.T) {
	t.Parallel()
	require.Equal(t, "SCOPE                  EPOCH               WHY   NODE  UNTIL  REQUEST\n"+
		"acme/environment:prod  111092455847231503  gone  東京-1  -      01JF8Z6M000000000000000001\n", render(t, newBlockedTable(0, "gone")))
}

func TestRankColumns_NamesWhatItLeavesOut(t *testing.T) {
	t.Parallel()
	const software = "forgeyard-sidecar v0.7.0 (0123abcc)"
	for width, want := range map[int]string{
		0:  "NODE  SOFTWARE                             TTL  PLACE  HEALTH\nr1    " + software + "  15s  -      silent\n",
		40: "NODE  HEALTH  TTL\nr1    silent  15s\n(add `| cat` for: software)\n",
		54: "NODE  HEALTH  SOFTWARE                             TTL\nr1    silent  " + software + "  15s\n",
	} {
		g := &Grid{Width: width}
		g.Header("NODE", "SOFTWARE", "TTL", "PLACE", "HEALTH")
		g.RankColumns("NODE", "HEALTH")
		g.Row("r1", software, "15s", "", "silent")
		require.Equal(t, want, render(t, g))
	}
}

func TestFit_LosesNothingAtAnyWidth(t *testing.T) {
	t.Parallel()
	reason := strings.Repeat("デプロイは中止されました", 12) + strings.Repeat(" and more words", 20)
	for width := minWidth; width < 700; width += 1 + width/100 {
		text := render(t, newBlockedTable(width, reason))
		for line := range strings.Lines(text) {
			require.LessOrEqual(t, measureWidth(strings.TrimSuffix(line, "\n")), width, text)
		}
		require.Contains(t, strings.Join(strings.Fields(text), ""), strings.ReplaceAll(reason, " ", ""))
		for _, whole := range []string{"acme/environment:prod", "101038.15", "01JF8Z6M000000000000000001", "https://ci.example.com/jobs/4711"} {
			require.Contains(t, text, whole)
		}
	}
}

func TestFit_KeepsUsersTextFromActing(t *testing.T) {
	t.Parallel()
	text := render(t, newBlockedTable(minWidth, strings.Repeat("::error::x --- \x1b[2J\n ", 20)+strings.Repeat("x", 50)))
	require.Equal(t, safetext.Lines(text), text)
	for _, line := range strings.Split(strings.TrimSpace(text), "\n")[2:] {
		require.True(t, strings.HasPrefix(line, " "), text)
	}
}

func TestMeasure_CountsColumns(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"prod": 4, "東京": 4, "e\u0301": 1, "🚀": 2, "⚠\ufe0f": 2} {
		require.Equal(t, want, measureWidth(text), text)
	}
}

func TestParagraph_WrapsASentenceThatBeginsWithOurName(t *testing.T) {
	t.Parallel()
	const command = `forgeyard unfreeze 01MB94W9A650H2K28ZFB4902QC --reason "<why>"`
	g := &Grid{Width: 80}
	g.Paragraph("- ", "frozen: forgeyard is being upgraded"+strings.Repeat(", so wait", 10)+". To lift the freeze: "+command)

	lines := g.Lines()
	for _, line := range lines {
		require.LessOrEqual(t, measureWidth(line), g.Width, line)
	}
	require.Contains(t, lines[len(lines)-1], command)
}

func TestShortenEpochs_ChangesOnlyEpochs(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"prod is free (epoch 1099511627783)":          "prod is free (epoch 1.7)",
		"expected_version 1099511627783: too old":     "expected_version 1.7: too old",
		"its last epoch is 1099511627783.":            "its last epoch is 1.7.",
		"reopen prod --epoch 1099511627783 --seen x":  "reopen prod --epoch 1.7 --seen x",
		"rows before epoch 1767225600000 are bad":     "rows before epoch 1767225600000 are bad",
		"epoch 7, ordinal 1099511627783":              "epoch 7, ordinal 1099511627783",
		"FORGEYARD_EPOCH=1099511627783 --epoch 00007": "FORGEYARD_EPOCH=1099511627783 --epoch 00007",
	} {
		require.Equal(t, want, ShortenEpochs(message))
	}
}
