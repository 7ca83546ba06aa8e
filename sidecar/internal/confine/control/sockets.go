package control

import (
	"path"
	"slices"
	"strings"
)

// CoverSuffix ends the name of each listener that a run mounts over the socket of a server. The job gets that name
// from getpeername(2).
const CoverSuffix = ".forgeyard-cover"

// IsUsualSocket reports whether the name of a unix socket is one that Docker, podman, Postgres or MySQL uses. The
// folder does not count, because a server in a container knows its socket by another path.
func IsUsualSocket(name string) bool {
	base := path.Base(name)
	isUsual := slices.Contains([]string{"docker.sock", "podman.sock", "mysqld.sock", "mysqlx.sock", "mysql.sock"}, base)
	return isUsual || strings.HasPrefix(base, ".s.PGSQL.")
}
