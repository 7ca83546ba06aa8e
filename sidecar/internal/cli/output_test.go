package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// Any job may choose a reason. It must not look like another line of the audit log.
func TestATextThatPeopleChooseStaysInItsLine(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	g := &show.Grid{}
	g.Row("AT", "REASON")
	g.Row("20:41", "login is broken\n20:42\tanna said so")
	g.Line("  because: %s", "release\rweek\u202e\u2028 für 日本")
	require.NoError(t, g.Write(&out))
	require.Equal(t, "AT     REASON\n"+
		`20:41  login is broken\n20:42\tanna said so`+"\n"+
		`  because: release\rweek\u202e\u2028 für 日本`+"\n", out.String())
}

// CI systems execute a line of a job's output that begins with ::error.
func TestNoTextOfOthersBeginsALineOfAJob(t *testing.T) {
	t.Parallel()
	const reason = "week 52\n::error::stolen"
	var out bytes.Buffer
	(&App{Err: &out}).Say("%s is frozen: %v", "prod", errors.New(reason))
	require.Equal(t, `forgeyard: prod is frozen: week 52\n::error::stolen`+"\n", out.String())

	require.Equal(t, `frozen: week 52\n::error::stolen`, show.FormatError(&ExitError{Text: "frozen: " + reason}))
	several := fmt.Errorf("read: %w", errors.Join(errors.New("address: must not be empty"), errors.New("ca: "+reason)))
	require.Equal(t, "read: address: must not be empty\n"+`ca: week 52\n::error::stolen`, show.FormatError(several))
}

func TestALineEscapesValuesOfEveryType(t *testing.T) {
	t.Parallel()
	type word string
	g := &show.Grid{}
	g.Line("%s %v %s %03d", word("a\nb"), errors.New("c\rd"), []string{"##[e]"}, 7)
	require.Equal(t, []string{`a\nb c\rd [##\x5be]] 007`}, g.Lines())
}

// FuzzJSONAndYAML keep a text exactly for programs, and show nothing of it that could act.
func FuzzJSONAndYAML(f *testing.F) {
	for _, text := range []string{"a\n::error::b\n", "##vso[task.complete]", "\u202e\u200b\ufeff\u0085\U000e0041\U0001f680", "--- a", "\u3164 '\\", "true", "<<", "=", "~", "null", " a", "0x1", "2001-01-01", "\U0001f680\ufe0f", strings.Repeat("a ::b ", 50)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "") // a message carries nothing else
		for format, parse := range map[string]func([]byte, any) error{jsonFormat: json.Unmarshal, yamlFormat: yaml.Unmarshal} {
			var out bytes.Buffer
			require.NoError(t, (&App{Out: &out, Output: format}).Print(&pb.ExplainScopeResponse{Reason: text, Advice: []string{text}}, nil))
			var read struct {
				Reason string
				Advice []string
			}
			require.NoError(t, parse(out.Bytes(), &read), out.String())
			require.Equal(t, []string{text, text}, append(read.Advice, read.Reason))
			require.Equal(t, safetext.Lines(out.String()), out.String())
		}
	})
}
