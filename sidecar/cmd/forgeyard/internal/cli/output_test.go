package cli

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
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
	(&App{Process: Process{Err: &out}}).Say("%s is frozen: %v", "prod", errors.New(reason))
	require.Equal(t, `forgeyard: prod is frozen: week 52\n::error::stolen`+"\n", out.String())

	require.Equal(t, `frozen: week 52\n::error::stolen`, show.InLines(&ExitError{Text: "frozen: " + reason}))
	several := fmt.Errorf("read: %w", errors.Join(errors.New("address: must not be empty"), errors.New("ca: "+reason)))
	require.Equal(t, "read: address: must not be empty\n"+`ca: week 52\n::error::stolen`, show.InLines(several))
}
