package sshmux

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestListCheckedConfigs_FindsEachFormOfInclude(t *testing.T) {
	home, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	t.Setenv("HOME", home)
	t.Setenv("TEAM", home+"/.ssh")
	require.NoError(t, os.Mkdir(home+"/.ssh", 0o700))
	included := home + "/.ssh/web 1.conf"
	require.NoError(t, os.WriteFile(included, []byte("Include web*.conf\n"), 0o600))
	require.NoError(t, os.Symlink(included, home+"/link"))
	require.NoError(t, unix.Mkfifo(home+"/pipe", 0o600))
	list := func(line string) []string {
		require.NoError(t, os.WriteFile(home+"/given", []byte("Host web\n"+line+"\n"), 0o600))
		return ListCheckedConfigs([]string{"-F", home + "/given", "web"})
	}
	for _, line := range []string{
		`Include "` + included + `"`,
		`  include='web 1.conf' # the team's`,
		"\"INCLUDE\" =\tmissing web\\ 1.conf\r",
		`Include ~/link`,
		`Include ~/.ssh/[!a]eb*`,
		`Include "${TEAM}/web 1.conf"`,
		`Include "%d/.ssh/%h 1.conf"`,
	} {
		require.Equal(t, []string{included}, list(line), line)
	}
	for _, line := range []string{`# Include ~/link`, `Include missing # ~/link`, `IncludeAll ~/link`, `Include ~/pipe ~/.ssh`} {
		require.Empty(t, list(line), line)
	}
}

func TestFindConfigOption_TakesTheLastOneOfSSH(t *testing.T) {
	for args, want := range map[string]string{
		"-F a web":         "a",
		"-vFa web":         "a",
		"-F a web -qF b":   "b",
		"-l -F web":        "",
		"-oUser=F web":     "",
		"web grep -F word": "",
		"web -F":           "",
	} {
		require.Equal(t, want, findConfigOption(strings.Fields(args)), args)
	}
}

// FuzzParseIncludes puts any text before a line that includes any name in quotes.
func FuzzParseIncludes(f *testing.F) {
	f.Add("Include = 'open\\", `web "1".conf`)
	f.Add("Include %d/${HOME}/%", `#\`)
	f.Fuzz(func(t *testing.T, other, name string) {
		if name == "" || strings.Contains(name, "\n") {
			return
		}
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name)
		includes := parseIncludes(other + "\nInclude \"" + quoted + "\"\n")
		require.Equal(t, name, includes[len(includes)-1])
		walk := configWalk{homes: []string{"/home/ci"}}
		for _, include := range includes {
			for _, pattern := range walk.listPatterns(include, []string{"/etc/ssh"}) {
				require.True(t, filepath.IsAbs(pattern), pattern)
			}
		}
	})
}
