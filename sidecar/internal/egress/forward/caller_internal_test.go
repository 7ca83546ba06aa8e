package forward

import (
	"net"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestDestination_AdmitsAClosedCallerOnlyAtThePlainPortOfADevice(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:b1")
	require.NoError(t, err)
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	plain := destination{hold: ownership.Term{Scope: board}, network: "tcp"}
	require.True(t, plain.admitsClosedCaller())
	for name, change := range map[string]func(*destination){
		"no device":   func(w *destination) { w.hold.Scope = prod },
		"unix socket": func(w *destination) { w.network = "unix" },
		"CONNECT":     func(w *destination) { w.isConnect = true },
		"HTTP":        func(w *destination) { w.provider.Take = func(ownership.Key, net.Conn) {} },
		"proxy":       func(w *destination) { w.provider.HTTPProxy = &url.URL{} },
	} {
		t.Run(name, func(t *testing.T) {
			w := plain
			change(&w)
			require.False(t, w.admitsClosedCaller())
		})
	}
}
