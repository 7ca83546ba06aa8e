package control

import (
	"fmt"
	"net/netip"
	"strings"
)

// mirrorMarkerPrefix begins the name of an abstract unix socket. Each user sees that in /proc/net/unix.
const mirrorMarkerPrefix = "@forgeyard-mirror/"

// FormatMirrorMarker returns the name of the socket that a run has while it opens a TCP port for its job.
func FormatMirrorMarker(at netip.AddrPort) string {
	return fmt.Sprintf("%s%d/%s", mirrorMarkerPrefix, at.Port(), at.Addr())
}

// ParseMirrorMarker returns the port in such a name.
func ParseMirrorMarker(name string) (port string, isMarker bool) {
	rest, isMarker := strings.CutPrefix(name, mirrorMarkerPrefix)
	port, _, _ = strings.Cut(rest, "/")
	return port, isMarker
}
