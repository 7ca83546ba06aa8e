package protocol_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/protocol"
)

const flush = "0000"

func packet(text string) string { return fmt.Sprintf("%04x%s", len(text)+4, text) }

func report(lines ...string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(packet(line + "\n"))
	}
	return b.String() + flush
}

// banded puts a report into side bands, with the output of a hook and a keepalive in its middle.
func banded(text string) string {
	half := len(text) / 2
	return packet("\x01"+text[:half]) + packet("\x02ng refs/heads/hook says this\n") + packet("\x01") + packet("\x01"+text[half:]) + flush
}

func TestAReportSaysWhatWasPushed(t *testing.T) {
	t.Parallel()
	const ok, declined = "ok refs/heads/main", "ng refs/tags/v1 pre-receive hook declined"
	for _, tc := range []struct {
		answer string
		want   effect.Verdict
		reason string
	}{
		{report("unpack ok", ok), effect.VerdictDone, ""},
		{report("unpack ok", "ok refs/for/main", "option refname refs/changes/1", "option forced-update"), effect.VerdictDone, ""},
		{report("unpack ok", declined), effect.VerdictFailed, `the provider rejected "refs/tags/v1" with "pre-receive hook declined"`},
		{report("unpack ok", ok, declined), effect.VerdictFailed, `done in part: the provider rejected 1 of 2 refs: "refs/tags/v1"`},
		{report("unpack index-pack failed", "ng refs/heads/a unpacker error", "ng refs/heads/b unpacker error"), effect.VerdictFailed, `all 2 refs: "refs/heads/a"`},
		{report("unpack ok", "ng refs/heads/a \x1b[2J"+strings.Repeat("x", 500)), effect.VerdictFailed, `"\x1b[2Jxxx`},
		{strings.TrimSuffix(report("unpack ok", ok), flush), effect.VerdictUnknown, "git ls-remote"},
		{report("unpack ok"), effect.VerdictUnknown, ""},
		{report(ok, ok), effect.VerdictUnknown, ""},
		{report("unpack ok", "ERR out of space", ok), effect.VerdictUnknown, ""},
		{packet("\x03fatal") + report("unpack ok", ok), effect.VerdictUnknown, ""},
		{"<html>Sign in</html>", effect.VerdictUnknown, ""},
		{"0002", effect.VerdictUnknown, ""},
		{"", effect.VerdictUnknown, ""},
	} {
		for _, answer := range []string{tc.answer, banded(tc.answer)} {
			got := protocol.JudgePush([]byte(answer))
			require.Equal(t, tc.want, got.Says, "%q", answer)
			require.Contains(t, got.Why, tc.reason)
			require.Less(t, len(got.Why), 250)
		}
	}
}

// FuzzPushReport demands that side bands do not change what a report says.
func FuzzPushReport(f *testing.F) {
	f.Add("ok refs/heads/main", "ng refs/heads/a locked")
	f.Add("option refname a", "")
	f.Fuzz(func(t *testing.T, first, second string) {
		require.NotEmpty(t, protocol.JudgePush([]byte(first)).Says)
		answer := report("unpack ok", fmt.Sprintf("%.999s", first), fmt.Sprintf("%.999s", second))
		require.Equal(t, protocol.JudgePush([]byte(answer)), protocol.JudgePush([]byte(banded(answer))))
	})
}
