package conffile

import (
	"slices"
	"strings"
)

// isServiceLink reports whether Kubernetes has set a variable for a Service in the pod's namespace. For
// the Service forgeyard-authority it sets FORGEYARD_AUTHORITY_SERVICE_HOST, and several names that go on
// with _SERVICE_PORT or _PORT.
func isServiceLink(name string, environ []string) bool {
	return slices.ContainsFunc(environ, func(line string) bool {
		other, _, _ := strings.Cut(line, "=")
		service, ok := strings.CutSuffix(other, "_SERVICE_HOST")
		return ok && (name == other || strings.HasPrefix(name, service+"_SERVICE_PORT") || strings.HasPrefix(name, service+"_PORT"))
	})
}
