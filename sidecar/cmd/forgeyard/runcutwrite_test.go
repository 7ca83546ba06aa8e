package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

// A client that dies just before its job needs a manual clock. TestRetractStreams_CutsAWriteOnlyWithItsJob has
// those cases, and TestUnansweredWrite_IsCutOnlyIfNobodyHadGivenItUp has the kill of a run.
func TestUnansweredWrite_IsCutOnlyWithItsJob(t *testing.T) {
	t.Parallel()
	const cut, givenUp = effect.CauseConnectionCut, effect.CauseConnectionWrite
	const posts = openConsole + `printf 'POST / HTTP/1.1\r\nHost: a\r\n\r\n' >&3; read -r _ _ run _ <&3; `
	const givesUp = `exec 3<&-; sleep 0.6; ` // the pause outlasts the half second for which an ending counts
	for name, c := range map[string]struct {
		script string
		want   effect.UnknownCause
	}{
		"a cancel":                {`kill $run; exec sleep 1000`, cut},
		"a kill of its script":    {`sleep 1000 & kill -9 $$`, cut},
		"a failure":               {`exit 28`, givenUp},
		"a failure of its script": {`sleep 1000 & exit 1`, givenUp},
		"a later cancel":          {givesUp + `kill $$`, givenUp},
		"a later kill":            {givesUp + `kill -9 $$`, givenUp},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, nil, "bash", "-c", posts+c.script)
			server := accept()
			_, err := http.ReadRequest(bufio.NewReader(server))
			require.NoError(t, err)
			_, err = fmt.Fprintf(server, "HTTP/1.1 100 %d \r\n\r\n", p.cmd.Process.Pid) // the script learns its run
			require.NoError(t, err)
			_, _ = io.Copy(io.Discard, server) // a reset ends it too
			server.Close()
			p.end()
			left := slices.DeleteFunc(released(t, s).Left, effect.Effect.IsKilledCommand)
			i := slices.IndexFunc(left, func(e effect.Effect) bool { return e.State == effect.Unknown })
			require.NotEqual(t, -1, i)
			require.Equal(t, c.want, left[i].UnknownCause)
			require.True(t, left[i].HasUnansweredWrite())
		})
	}
}
