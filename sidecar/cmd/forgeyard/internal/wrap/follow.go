//go:build linux

package wrap

import (
	"errors"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// Follow returns the socket at which to repeat a request that has ended with err, and says so. It reports
// false unless err names another site whose sidecar the operator's file knows, and that was not tried.
func Follow(a *cli.App, err error, tried *cli.Trail) (socket string, ok bool) {
	other, ok := errors.AsType[*client.OtherSiteError](err)
	if !ok {
		return "", false
	}
	if socket, ok = a.NextSidecar(other.Site, tried); ok {
		a.Say("%v; asking its sidecar at %s", other, socket)
	}
	return socket, ok
}
