//go:build linux

package confine

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

// serveOneResponse plays a sidecar that gives each request this line. Without one, it does not know the path.
func serveOneResponse(t *testing.T, line string) (socket string) {
	socket = newShortFolder(t) + "/sidecar"
	go http.Serve(listenUnix(t, socket), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if line == "" {
			http.NotFound(w, r)
			return
		}
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer c.Close()
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		bufio.NewReader(c).ReadString('\n')
		io.WriteString(c, line+"\n")
	}))
	return socket
}

func TestCheckNestedRun_RefusesWhatAnOuterRunWouldRefuse(t *testing.T) {
	t.Parallel()
	const (
		hasConnectProvider = `{"has_connect_provider":true}`
		noHost             = "can reach no host"
		sharedSSH          = "a shared connection of ssh can bypass the sidecar"
	)
	noFolder := errors.New("read-only file system")
	for name, c := range map[string]struct {
		response         string
		hasGateway       bool
		sshErr           error
		refusal, warning string
	}{
		"no gateway":                       {response: hasConnectProvider, refusal: noHost},
		"no gateway, and no need for one":  {response: "{}"},
		"no gateway, and a sidecar of 0.4": {refusal: "Upgrade the sidecar"},
		"no ssh wrapper":                   {response: hasConnectProvider, hasGateway: true, sshErr: noFolder, refusal: sharedSSH},
		"no ssh wrapper, and no need":      {response: "{}", hasGateway: true, sshErr: noFolder, warning: sharedSSH},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			said := ""
			cfg := Config{
				Socket: serveOneResponse(t, c.response),
				Holds:  []Hold{{}},
				Clock:  clock.System(),
				Say:    func(format string, args ...any) { said += fmt.Sprintf(format, args...) },
			}
			err := checkNestedRun(cfg, c.hasGateway, c.sshErr)
			if c.refusal == "" {
				require.NoError(t, err)
			} else {
				require.ErrorAs(t, err, new(*RefusedError))
				require.ErrorContains(t, err, c.refusal)
			}
			require.Equal(t, c.warning == "", said == "", said)
			require.Contains(t, said, c.warning)
		})
	}
}
