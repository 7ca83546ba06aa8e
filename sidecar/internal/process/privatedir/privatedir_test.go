//go:build linux

package privatedir_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/privatedir"
)

const kind = privatedir.Kind("forgeyard-ssh-")

// TestMain lets this program print a path, as the user and in the mounts that a test gives it.
func TestMain(m *testing.M) {
	switch os.Args[len(os.Args)-1] {
	case "choose":
		fmt.Println(kind.Choose())
	case "make":
		dir, _ := kind.Make(func(dir string) error { return os.WriteFile(dir+"/file", []byte("text"), 0o600) })
		fmt.Println(dir)
	default:
		os.Exit(m.Run())
	}
}

// newMachine has the user ci, who has a home and is logged in. Its argument is this program.
const newMachine = `exec 3<"$1"
	for dir in /home /run /tmp /var/tmp /mnt /dev; do mount -t tmpfs -o mode=755 none $dir; done
	mkdir /dev/shm; chmod 1777 /tmp /var/tmp /dev/shm
	cat <&3 >/mnt/program; chmod 755 /mnt/program
	printf 'root:x:0:0::/root:/bin/sh\nci:x:4711:4711::/home/ci:/bin/sh\n' >/mnt/passwd; mount --bind /mnt/passwd /etc/passwd
	mkdir /run/user; install -d -o 4711 -m 700 /home/ci /run/user/4711
	as() { id=$1; shift; setpriv --reuid=$id --regid=$id --clear-groups env "$@"; }
	freeze() { for dir; do mount -o remount,ro $dir; done; }
	cd /
`

func runOnNewMachine(t *testing.T, script string) string {
	t.Helper()
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", newMachine+script, "sh", self)
	cmd.Env = []string{"PATH=/usr/bin:/bin"}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return strings.TrimSpace(string(out))
}

func TestChoose(t *testing.T) {
	t.Parallel()
	const inHome, inVarTmp = "/home/ci/.forgeyard/", "/var/tmp/forgeyard-4711-0/"
	for name, tc := range map[string]struct{ script, want string }{
		"root":                          {"as 0", "/run/"},
		"root with a closed TMPDIR":     {"mkdir -m 700 /mnt/t; as 0 TMPDIR=/mnt/t", "/run/"},
		"root in a read-only container": {"freeze /run /var/tmp /tmp; as 0", "/dev/"},
		"root with an open /run":        {"chmod 1777 /run; as 0", "/dev/"},

		"logged in":                 {"as 4711 XDG_RUNTIME_DIR=/run/user/4711", "/run/user/4711/"},
		"a service":                 {"as 4711", inHome},
		"in a user namespace":       {"as 4711 unshare --map-current-user", inHome},
		"own TMPDIR":                {"install -d -o 4711 /mnt/t; as 4711 TMPDIR=/mnt/t", "/mnt/t/"},
		"TMPDIR in /tmp":            {"install -d -o 4711 /tmp/t; as 4711 TMPDIR=/tmp/t", inHome},
		"link in /tmp":              {"ln -s /run/user/4711 /tmp/t; as 4711 TMPDIR=/tmp/t", "/run/user/4711/"},
		"TMPDIR below another user": {"install -d -o 7 /mnt/a; install -d -o 4711 /mnt/a/t; as 4711 TMPDIR=/mnt/a/t", inHome},
		"long TMPDIR":               {"t=/mnt/$(printf %033d 0); install -d -o 4711 $t; as 4711 TMPDIR=$t", inHome},
		"TMPDIR with a colon":       {"install -d -o 4711 /mnt/a:b; as 4711 TMPDIR=/mnt/a:b", inHome},
		"missing TMPDIR":            {"as 4711 TMPDIR=/nowhere", inHome},
		"workspace as HOME":         {"install -d -o 4711 /mnt/w; as 4711 HOME=/mnt/w", inHome},

		"home that a group may write": {"chmod g+w /home/ci; as 4711", inVarTmp},
		"no home":                     {"rmdir /home/ci; as 4711", inVarTmp},
		"no account":                  {"as 7", "/var/tmp/forgeyard-7-0/"},
		"the second time":             {"rmdir /home/ci; as 4711 /mnt/program choose >/mnt/first; as 4711", inVarTmp},
		"name taken by another user":  {"rmdir /home/ci; install -d -o 7 -m 777 " + inVarTmp + "; as 4711", "/var/tmp/forgeyard-4711-1/"},
		"name taken by a link":        {"ln -s /run/user/4711 /var/tmp/forgeyard-4711-0; rmdir /home/ci; as 4711", "/var/tmp/forgeyard-4711-1/"},
		"read-only container":         {"freeze /home /var/tmp /tmp; as 4711", "/dev/shm/forgeyard-4711-0/"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := runOnNewMachine(t, tc.script+" /mnt/program choose")

			require.Regexp(t, "^"+tc.want+string(kind)+"[0-9a-f]{10}$", path)
			require.True(t, kind.Matches(path))
		})
	}
}

func TestMake_SkipsAPlaceThatFails(t *testing.T) {
	t.Parallel()
	out := runOnNewMachine(t, `mount -o remount,size=4k /home; echo >/home/full; umask 777
		stat -c '%a %n' "$(as 4711 /mnt/program make)"; ls -A /home/ci/.forgeyard`)

	require.Regexp(t, `^700 /var/tmp/forgeyard-4711-0/[^/\n]+$`, out)
}

func TestMake_RemovesOnlyAbandonedFolders(t *testing.T) {
	t.Parallel()
	out := runOnNewMachine(t, `make() { as 4711 /mnt/program make; }
		used=$(make); exec 4<"$used"; flock 4
		elsewhere=$(make); ln -sfn another-machine "$elsewhere/.host"
		new=$(make); rm "$new/.host"
		abandoned=$(make)
		last=$(make)
		for name in used elsewhere new abandoned last; do eval "[ ! -e \$$name ]" || echo $name; done`)

	require.Equal(t, "used\nelsewhere\nnew\nlast", out)
}

func TestMake_KeepsTheFolderOfALivingProcess(t *testing.T) {
	exectest.SkipIfShort(t)
	var made []string
	for range 2 {
		dir, err := kind.Make(func(string) error { return nil })
		require.NoError(t, err)
		defer os.RemoveAll(dir)
		made = append(made, dir)
	}

	require.FileExists(t, filepath.Join(made[0], ".host"))
}
