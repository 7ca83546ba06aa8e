package packages_test

import (
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
)

// What an operator does with the packages: install them, write the configuration,
// start the units.
func TestDebianPackagesServe(t *testing.T) {
	packages := findDebianPackages(t)
	if !rerunInNamespaces(t) {
		return
	}
	files := copyOfThisMachine(t)
	inside := []string{files, "dpkg", "--install"}
	for _, p := range packages {
		text, err := os.ReadFile(p)
		require.NoError(t, err)
		name := "/tmp/" + filepath.Base(p)
		require.NoError(t, os.WriteFile(filepath.Join(files, name), text, 0o644))
		inside = append(inside, name)
	}
	asked := playSystemctl(t, files)
	runProgram(t, "chroot", inside...)
	runProgram(t, "chroot", inside...) // an upgrade: the operator migrates the database first, and restarts then
	require.Equal(t, strings.Repeat("daemon-reload\n", 4), asked())
	for _, name := range []string{"forgeyard-authority", "forgeyard-sidecar"} {
		// As needrestart reads it, which apt runs after an upgrade.
		const says = `my $f = shift; eval do { local(@ARGV, $/) = "/etc/needrestart/conf.d/$f.conf"; <> }; die $@ if $@;
			print map { "$f.service" =~ /$_/ ? $nrconf{override_rc}{$_} : () } keys %{$nrconf{override_rc}}`
		require.Equal(t, "0", runProgram(t, "chroot", files, "perl", "-e", says, name), "0: it does not restart %s", name)
	}
	s := site{T: t, root: files, authority: accountOf(t, files, "forgeyard-authority"), sidecar: accountOf(t, files, "forgeyard")}
	s.hasPrivateFiles()
	s.hasCompletions()
	require.Contains(t, runProgram(t, "getcap", s.path("usr/bin/forgeyard-enter")), " cap_setpcap,cap_sys_chroot,cap_sys_admin=p")
	require.Equal(t, "0 755", strings.TrimSpace(runProgram(t, "stat", "-c", "%u %a", s.path("etc/forgeyard"))), "or forgeyard-enter ignores allow-sudo")

	url, got := startProvider(t)
	s.configureDaemons("forgeyard-authority", url)
	s.startUnit("forgeyard-authority", "127.0.0.1:7402")
	s.joinToken()
	s.startUnit("forgeyard-sidecar", "127.0.0.1:7410")
	s.protectedRequest(got)
	build := strings.TrimPrefix(s.runProgram(s.sidecar, "/usr/bin/forgeyard-sidecar", "--version"), "forgeyard-sidecar version ")
	require.Contains(t, s.runProgram(rootAccount(), "/usr/bin/forgeyard", "concurrency", "nodes"), strings.TrimSpace(build))
	number := regexp.MustCompile(`^\d+\.\d+\.\d+`).FindString(runProgram(t, "dpkg-deb", "--field", packages[0], "Version"))
	require.Regexp(t, `^forgeyard-sidecar/v`+regexp.QuoteMeta(number)+`\b`, build, "package and program have one version")

	s.checkRemoval(asked)
}

// checkRemoval purges the packages while their services are enabled.
func (s site) checkRemoval(asked func() string) {
	s.Helper()
	require.NoError(s, os.RemoveAll(s.path("usr/sbin/policy-rc.d"))) // in a container, it forbids stopping services
	wants := s.path("etc/systemd/system/multi-user.target.wants")
	require.NoError(s, os.RemoveAll(wants))
	require.NoError(s, os.MkdirAll(wants, 0o755))
	units := []string{"forgeyard-authority.service", "forgeyard-sidecar.service"}
	for _, name := range units {
		require.NoError(s, os.Symlink("/usr/lib/systemd/system/"+name, filepath.Join(wants, name)))
	}
	runProgram(s.T, "chroot", s.root, "dpkg", "--purge", "forgeyard", "forgeyard-sidecar", "forgeyard-authority")
	for _, name := range units {
		require.Contains(s, asked(), "stop "+name)
		require.NoFileExists(s, filepath.Join(wants, name))
	}
	require.NoFileExists(s, s.path("usr/bin/forgeyard-authority"))
	require.FileExists(s, s.path("var/lib/forgeyard-authority/store/authority.db"), "epochs must not be given again after a new installation")
}

// deploy/packages/lintian-overrides has the exceptions, each with its reason.
func TestDebianPackagesPassLintian(t *testing.T) {
	packages := findDebianPackages(t)
	if _, err := exec.LookPath("lintian"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs lintian, which `deploy/deps install packages` installs")
	}
	// The commit in the version can make a file name too long.
	runProgram(t, "lintian", append([]string{"--no-cfg", "--fail-on", "error,warning", "--suppress-tags", "package-has-long-file-name"}, packages...)...)
}

func findDebianPackages(t *testing.T) []string {
	t.Helper()
	return findDebianPackagesIn(t, distDir(t))
}

func findDebianPackagesIn(t *testing.T, dist string) []string {
	t.Helper()
	packages, err := filepath.Glob(filepath.Join(dist, "*_"+runtime.GOARCH+".deb"))
	require.NoError(t, err)
	require.Len(t, packages, 3, "`make packages` builds them")
	return packages
}

// What a container runtime does with the image, as the user that the image names.
func TestImageServes(t *testing.T) {
	file := filepath.Join(distDir(t), "forgeyard-image.tar")
	if runtime.GOARCH != "amd64" {
		file = filepath.Join(distDir(t), "forgeyard-image-"+runtime.GOARCH+".tar")
	}
	if !rerunInNamespaces(t) {
		return
	}
	d := docker{T: t, image: file, volumes: map[string]string{}, containers: map[string]site{}}
	printed := d.runPageCommands("../../../docs/install.md", "In a container")
	echo, _, isJoinLine := strings.Cut(printed[len(printed)-1], " | forgeyard-sidecar init ")
	require.True(t, isJoinLine)
	token := strings.TrimPrefix(echo, "echo ")
	checkPolicy := strings.Fields("--user 65532 authority forgeyard-authority check-config --scope acme/environment:prod")
	fixture.RequireTimedBlock(t, d.run("exec", checkPolicy))

	files, how := unpackImage(t, file)
	require.Equal(t, "65532:65532", how.User)
	owner := account{uid: 65532, gid: 65532}
	s := site{T: t, root: files, sidecar: owner}
	url, got := startProvider(t)
	ca, err := os.ReadFile(filepath.Join(d.volumes["./config"], "ca.pem"))
	require.NoError(t, err)
	s.writeFile("etc/forgeyard/ca.pem", ca, owner)
	s.writeFile("etc/forgeyard/join.token", []byte(token), owner)
	s.configureSidecar(url)
	s.waitUntilReady(s.startDaemon(owner, "/usr/bin/forgeyard-sidecar", "run", "-c", "/etc/forgeyard/sidecar.yaml"), "127.0.0.1:7410")
	s.protectedRequest(got)
}

// playSystemctl replaces systemctl below root, and returns what it was asked for.
func playSystemctl(t *testing.T, root string) (asked func() string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "run/systemd/system"), 0o755)) // as where systemd runs
	program := filepath.Join(root, "usr/bin/systemctl")
	require.NoError(t, os.RemoveAll(program))
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\necho \"$@\" >>/tmp/systemctl.asked\n"), 0o755))
	return func() string {
		text, err := os.ReadFile(filepath.Join(root, "tmp/systemctl.asked"))
		require.NoError(t, err)
		return string(text)
	}
}

// accountOf finds a user that the packages have made.
func accountOf(t *testing.T, root, name string) account {
	t.Helper()
	if _, err := user.Lookup(name); err == nil {
		t.Logf("%s exists on this machine: the packages did not have to make it", name)
	}
	text, err := os.ReadFile(filepath.Join(root, "etc/passwd"))
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if f := strings.Split(line, ":"); f[0] == name {
			uid, err := strconv.ParseUint(f[2], 10, 32)
			require.NoError(t, err)
			gid, err := strconv.ParseUint(f[3], 10, 32)
			require.NoError(t, err)
			return account{uint32(uid), uint32(gid)}
		}
	}
	t.Fatalf("the packages have not made the user %s", name)
	return account{}
}

// hasPrivateFiles checks who can read what the packages brought.
func (s site) hasPrivateFiles() {
	s.Helper()
	for name, want := range map[string]struct {
		uid, gid uint32
		mode     fs.FileMode
	}{
		"usr/bin/forgeyard-sidecar":          {0, s.sidecar.gid, 0o715},
		"etc/forgeyard/sidecar.yaml":         {0, s.sidecar.gid, 0o640},
		"var/lib/forgeyard-authority/store":  {s.authority.uid, s.authority.gid, fs.ModeDir | 0o700},
		"var/lib/forgeyard-authority/memory": {s.authority.uid, s.authority.gid, fs.ModeDir | 0o700},
		"var/lib/forgeyard-sidecar":          {s.sidecar.uid, s.sidecar.gid, fs.ModeDir | 0o700},
	} {
		info, err := os.Stat(s.path(name))
		require.NoError(s, err)
		owner := info.Sys().(*syscall.Stat_t)
		require.Equal(s, want.uid, owner.Uid, name)
		require.Equal(s, want.gid, owner.Gid, name)
		require.Equal(s, want.mode, info.Mode(), name)
	}
}

// hasCompletions checks that the installed scripts are those of the programs, and that the
// programs respond to the request of such a script.
func (s site) hasCompletions() {
	s.Helper()
	for _, program := range []string{"forgeyard", "forgeyard-authority", "forgeyard-sidecar"} {
		for shell, path := range map[string]string{
			"bash": "bash-completion/completions/" + program, "zsh": "zsh/vendor-completions/_" + program, "fish": "fish/vendor_completions.d/" + program + ".fish",
		} {
			installed, err := os.ReadFile(s.path("usr/share/" + path))
			require.NoError(s, err)
			printed := s.runProgram(rootAccount(), "/usr/bin/"+program, "completion", shell)
			require.Equal(s, strings.TrimSpace(printed), strings.TrimSpace(string(installed)), "deploy/pack needs the version of cobra that the programs have")
		}
		require.Contains(s, s.runProgram(rootAccount(), "/usr/bin/"+program, "__complete", "comp"), "completion\t")
	}
}

// startUnit does what systemd does with the command lines of a unit.
func (s site) startUnit(name, ops string) {
	s.Helper()
	owner := accountOf(s.T, s.root, unit.ReadSetting(s, name, "User")[0])
	for _, dir := range unit.ReadSetting(s, name, "RuntimeDirectory") {
		require.NoError(s, os.MkdirAll(s.path("run/"+dir), 0o700))
		require.NoError(s, os.Chown(s.path("run/"+dir), int(owner.uid), int(owner.gid)))
	}
	formatCommand := func(key string) []string {
		lines := unit.ReadSetting(s, name, key)
		require.Len(s, lines, 1)
		return unit.FormatCommand(s, name, "", strings.Fields(lines[0])...)
	}
	s.runProgram(rootAccount(), formatCommand("ExecStartPre")...)
	s.waitUntilReady(s.startDaemon(rootAccount(), formatCommand("ExecStart")...), ops)
}
