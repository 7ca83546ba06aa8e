package packages_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// docker plays the commands of that name that the manual has: each container gets the
// files of the image and its volumes. All share the network of the test.
type docker struct {
	*testing.T
	image      string            // the file
	volumes    map[string]string // their folders
	containers map[string]site   // by name
}

// runPageCommands runs the commands below a heading of a page, and returns what each printed.
func (d docker) runPageCommands(page, heading string) (printed []string) {
	d.Helper()
	for line := range strings.Lines(strings.ReplaceAll(readSection(d.T, page, heading), "\\\n", " ")) {
		if words := strings.Fields(line); len(words) > 2 && words[0] == "docker" {
			printed = append(printed, d.run(words[1], words[2:]))
		}
	}
	require.NotEmpty(d, printed)
	return printed
}

func (d docker) run(verb string, words []string) string {
	d.Helper()
	options, rest := map[string][]string{}, words
	for len(rest) > 0 && strings.HasPrefix(rest[0], "-") {
		name := rest[0]
		rest = rest[1:]
		if name != "--rm" && name != "--detach" {
			options[name], rest = append(options[name], rest[0]), rest[1:]
		} else {
			options[name] = []string{""}
		}
	}
	switch verb {
	case "load":
		require.Equal(d, []string{"dist/forgeyard-image.tar"}, options["--input"])
		return ""
	case "exec":
		s, found := d.containers[rest[0]]
		require.True(d, found, rest[0])
		return s.runProgram(d.parseUser(options["--user"][0]), inImage(rest[1:])...)
	}
	require.Equal(d, "run", verb)
	require.Equal(d, "forgeyard", rest[0])
	files, how := unpackImage(d.T, d.image)
	s := site{T: d.T, root: files}
	for _, volume := range options["-v"] {
		d.mountVolume(s, volume)
	}
	as, command := how.User, how.Cmd
	if given := options["--user"]; given != nil {
		as = given[0]
	}
	if len(rest) > 1 {
		command = rest[1:]
	}
	if options["--detach"] == nil {
		return s.runProgram(d.parseUser(as), inImage(command)...)
	}
	require.Equal(d, []string{"7400:7400", "7401:7401"}, options["-p"], "sidecars and people come from other machines")
	d.containers[options["--name"][0]] = s
	s.waitUntilReady(s.startDaemon(d.parseUser(as), inImage(command)...), "127.0.0.1:7402")
	return ""
}

// mountVolume shows a volume in a container. A new one with a name begins as the image's folder.
func (d docker) mountVolume(s site, volume string) {
	d.Helper()
	f := strings.Split(volume, ":")
	target := s.path(f[1])
	if d.volumes[f[0]] == "" {
		dir := shortdir.New(d.T)
		require.NoError(d, os.Chmod(dir, 0o755))
		if !strings.HasPrefix(f[0], ".") {
			info, err := os.Stat(target)
			require.NoError(d, err)
			owner := info.Sys().(*syscall.Stat_t)
			require.NoError(d, os.Chown(dir, int(owner.Uid), int(owner.Gid)))
			require.NoError(d, os.Chmod(dir, info.Mode()))
		}
		d.volumes[f[0]] = dir
	}
	require.NoError(d, syscall.Mount(d.volumes[f[0]], target, "", syscall.MS_BIND, ""))
	if len(f) > 2 {
		require.Equal(d, "ro", f[2])
		require.NoError(d, syscall.Mount("", target, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	}
}

// parseUser reads the number of a user, and leaves out that of its group, which is the same.
func (d docker) parseUser(number string) account {
	d.Helper()
	number, _, _ = strings.Cut(number, ":")
	id, err := strconv.ParseUint(number, 10, 32)
	require.NoError(d, err)
	return account{uint32(id), uint32(id)}
}

// inImage names the program of a command by its path in the image.
func inImage(command []string) []string {
	return append([]string{filepath.Join("/usr/bin", command[0])}, command[1:]...)
}
