package python_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

func TestErrorsAndLogRecords_AreEscapedAsByTheCommand(t *testing.T) {
	t.Parallel()
	const printEach = `
import logging, sys, forgeyard
logging.basicConfig(stream=sys.stdout, format="%(message)s")
for text in sys.argv[1:]:
    error = forgeyard.Error(text, text, text)
    assert error.reason == error.cause == text
    print(error)
    forgeyard._log(logging.WARNING, text)
`
	texts := []string{
		"a ##[error]b ##[group]", "##vso[task.complete]", "###teamcity[x]", "::error::a", "  ::add-mask::a",
		"--- a", " +++", "~~~ a", "^^^ +++", "a\n::error::b", "\r\x1b[2K", "a\u202eb\u3164\u2800\ufe0f",
		"::1 a::b --- test[0] 100%s", "----", "größe 板 ⚠\ufe0f", `##\x5berror]`,
	}
	var want strings.Builder
	for _, text := range texts {
		want.WriteString(strings.Repeat(safetext.Visible(text)+"\n", 2))
	}
	s := startStack(t, "free")
	printer := s.startPython("", append([]string{"-X", "utf8", "-c", printEach}, texts...)...)
	require.Equal(t, want.String(), printer.wait())
}

func TestBusyError_EscapesTheNameOfTheHolder(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	s.startHolder(node.Socket, arguments{"scope": board, "holder": "run:##[error]a"}).waitForLine("held")
	require.Contains(t, s.startHolder(node.Socket, arguments{"scope": board}).finish(), `held by run:##\x5berror]a`)
}
