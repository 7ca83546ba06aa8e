package kernel_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
)

// image is the kernel and the file system of a guest.
type image struct {
	t        testing.TB
	kernel   string
	root     string
	packages string // the unpacked packages of the kernel and of AppArmor
}

// newImage returns an image with what every guest needs to run a confined job.
func newImage(t testing.TB) image {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	im := image{t: t, root: t.TempDir(), packages: filepath.Join(cache, "forgeyard-kernel")}
	kernels, _ := filepath.Glob(im.packages + "/boot/vmlinuz-*") // the pattern is valid
	if len(kernels) == 0 || runtime.GOARCH != "amd64" {
		skipUnlessCI(t, "Debian's kernel for amd64")
	}
	im.kernel = kernels[0]
	im.addHostPrograms("bash", "busybox", "ip", "setpriv", "timeout")
	im.addBuiltPrograms("forgeyard", "forgeyard-sidecar", "forgeyard-supervisor")
	im.addModules("veth.ko", "sch_ingress.ko", "cls_bpf.ko", "inet_diag.ko", "tcp_diag.ko", "udp_diag.ko")
	require.NoError(t, os.CopyFS(im.root+"/test", os.DirFS("testdata")))
	im.writeFile("/test/as-sidecar", []byte(unit.FormatScript(t, unit.Sidecar)))
	im.copyFile("testdata/init.sh", "/init")
	return im
}

// packForQEMU returns the arguments with which QEMU boots the image, and runs a script of testdata in it. The
// caller adds two serial ports: the first for the console, and the second for the output of the script.
func (im image) packForQEMU(script string) []string {
	return []string{
		"-nodefaults", "-display", "none", "-no-reboot", "-m", "1G",
		"-accel", "tcg", "-cpu", "Westmere,+rdrand", // AES and random numbers are cheap, and nothing wider is emulated
		"-kernel", im.kernel, "-initrd", im.pack(),
		"-append", "console=ttyS0 quiet panic=-1 no_timer_check tsc=reliable mitigations=off cryptomgr.notests -- " + script,
	}
}

func skipUnlessCI(t testing.TB, what string) {
	t.Helper()
	const missing = "needs %s, which `deploy/deps install kernel` provides on Debian"
	require.Empty(t, os.Getenv("CI"), missing, what)
	t.Skipf(missing, what)
}

// findProgram also looks in /usr/sbin, which an ordinary user does not have in PATH.
func findProgram(t testing.TB, name string) string {
	path, err := exec.LookPath(name)
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/" + name)
	}
	if err != nil {
		skipUnlessCI(t, name)
	}
	return path
}

func (im image) copyFile(from, to string) {
	content, err := os.ReadFile(from)
	require.NoError(im.t, err)
	im.writeFile(to, content)
}

func (im image) writeFile(path string, content []byte) {
	require.NoError(im.t, os.MkdirAll(im.root+filepath.Dir(path), 0o755))
	require.NoError(im.t, os.WriteFile(im.root+path, content, 0o755))
}

func (im image) addHostPrograms(names ...string) {
	for _, name := range names {
		im.addProgram(findProgram(im.t, name))
	}
}

func (im image) addBuiltPrograms(names ...string) {
	for _, name := range names {
		im.addProgram(filepath.Join(fixture.Programs(im.t), name))
	}
}

// addProgram copies a program to /usr/bin, and its libraries to their paths.
func (im image) addProgram(path string) {
	im.copyFile(path, "/usr/bin/"+filepath.Base(path))
	libraries, _ := exec.Command("ldd", path).Output() // it fails for a static program
	for word := range strings.FieldsSeq(string(libraries)) {
		if filepath.IsAbs(word) {
			im.copyFile(word, word)
		}
	}
}

// findUnpacked returns the file of each name. The releases of Debian differ in their folders, and in the
// compression of modules.
func (im image) findUnpacked(names ...string) (paths []string) {
	err := filepath.WalkDir(im.packages, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimSuffix(entry.Name(), ".xz")
		if entry.Type().IsRegular() && slices.Contains(names, name) {
			paths = append(paths, path)
		}
		return nil
	})
	require.NoError(im.t, err)
	require.Len(im.t, paths, len(names), "%v in %s", names, im.packages)
	return paths
}

// addModules puts them where the kernel does not look. The guest installs them one by one.
func (im image) addModules(names ...string) {
	for _, path := range im.findUnpacked(names...) {
		im.copyFile(path, "/spare-modules/"+filepath.Base(path))
	}
}

func (im image) addAppArmor() {
	im.addProgram(im.findUnpacked("apparmor_parser")[0])
	require.NoError(im.t, os.CopyFS(im.root+"/etc/apparmor.d", os.DirFS(im.packages+"/etc/apparmor.d")))
	profile, err := os.ReadFile("../../../deploy/apparmor/forgeyard")
	require.NoError(im.t, err)
	if _, err := os.Stat(im.root + "/etc/apparmor.d/abi/4.0"); err != nil {
		// AppArmor 3, which Debian 12 has, does not mediate user namespaces, and rejects these lines.
		profile = regexp.MustCompile(`(?m)^\s*(abi .*|userns),$`).ReplaceAll(profile, nil)
	}
	im.writeFile("/etc/apparmor.d/forgeyard", profile)
}

// pack makes the files readable for the user of the guest, whatever the umask is.
func (im image) pack() string {
	archive := filepath.Join(im.t.TempDir(), "initramfs")
	cmd := exec.Command("sh", "-c", `chmod -R a+rX . && find . | busybox cpio -o -H newc -R 0:0 >"$0"`, archive)
	cmd.Dir = im.root
	out, err := cmd.CombinedOutput()
	require.NoError(im.t, err, "%s", out)
	return archive
}
