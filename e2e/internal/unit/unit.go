package unit

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The names of the units.
const (
	Authority = "forgeyard-authority"
	Sidecar   = "forgeyard-sidecar"
)

// script follows "User/Group Identity" in systemd.exec(5). It looks up the names where it runs, because a test may
// have an /etc of its own. That may lack the group of the package, which then gets an id that no job has.
const script = `#!/bin/sh
set -eu
user=${1:-%s} group='%s' further='%s'
shift
find_gid() { awk -F: -v name="$1" '$1 == name {gid = $3} END {print gid == "" ? 64123 : gid}' /etc/group; }
primary=$(id -g "$user")
groups=$(id -G "$user" | cut -s -d' ' -f2-)
[ -z "$group" ] || primary=$(find_gid "$group")
for name in $further; do groups="$groups $(find_gid "$name")"; done
exec setpriv --reuid="$user" --regid="$primary" --groups="$(echo $primary $groups | tr ' ' ,)" --pdeathsig=keep "$@"
`

// ReadSetting returns each value that the unit gives to a key. The test must run in the folder of its suite.
func ReadSetting(t testing.TB, name, key string) (values []string) {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/systemd/" + name + ".service")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, key+"="); found {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// FormatScript returns a program for root that takes a user and a command, and replaces itself by that command. The
// user is that of `init --user`. If it is empty, the unit's own counts.
func FormatScript(t testing.TB, name string) string {
	t.Helper()
	read := func(key string) string { return strings.Join(ReadSetting(t, name, key), " ") }
	return fmt.Sprintf(script, read("User"), read("Group"), read("SupplementaryGroups"))
}

// FormatCommand returns a command line that runs the script of FormatScript.
func FormatCommand(t testing.TB, name, user string, command ...string) []string {
	t.Helper()
	return append([]string{"/bin/sh", "-c", FormatScript(t, name), name, user}, command...)
}
