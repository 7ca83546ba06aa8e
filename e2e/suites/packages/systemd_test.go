package packages_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

const dropIn = "/usr/share/forgeyard-sidecar/devices.conf"

// devicesThatNeedTheDropIn have their hooks in testdata/lab/reset.sh.
var devicesThatNeedTheDropIn = []string{"serial", "usb", "home", "var", "node", "adb"}

func TestResetHooks_FailUntilTheDropInIsAdded(t *testing.T) {
	requireSystemd(t, "node", "adb")
	if !rerunInNamespaces(t) {
		return
	}
	lab := startLab(t, "")
	for _, device := range devicesThatNeedTheDropIn {
		require.Contains(t, lab.failReset(device), dropIn, device)
	}

	section := readSection(t, "../../../docs/operate/deploy.md", "Let reset hooks reach devices")
	steps := regexp.MustCompile("(?s)```sh\n(.*?)```").FindStringSubmatch(section)
	require.NotNil(t, steps)
	lab.runScript(steps[1])
	for _, device := range devicesThatNeedTheDropIn {
		lab.runScript("forgeyard reconcile acme/device:" + device + " --reason 'the hook has failed'")
		lab.runScript("forgeyard resolve acme/device:" + device + " --reopen 'the drop-in is installed'")
		lab.passReset(device)
	}
}

func TestResetHooks_WorkAfterInitWithDevices(t *testing.T) {
	requireSystemd(t, "node", "adb")
	if !rerunInNamespaces(t) {
		return
	}
	lab := startLab(t, "--devices")
	for _, device := range devicesThatNeedTheDropIn {
		lab.passReset(device)
	}
	lab.runScript("test -s /home/ci/flashed.bin")
	lab.passReset("confined")

	rejection := lab.failReset("broken")
	require.Contains(t, rejection, "no response from the bootloader")
	require.NotContains(t, rejection, dropIn)

	lab.runScript(`warnings=$(systemd-analyze verify --man=no forgeyard-sidecar.service 2>&1); ! grep forgeyard <<<"$warnings"`)
}

// requireSystemd also needs the programs that the test runs in its containers.
func requireSystemd(t *testing.T, programs ...string) {
	t.Helper()
	distDir(t)
	for _, program := range append(programs, "systemd-nspawn") {
		_, err := exec.LookPath(program)
		if err != nil && os.Getenv("CI") == "" {
			t.Skipf("needs %s, which `deploy/deps install packages` installs", program)
		}
		require.NoError(t, err, "CI makes this test required")
	}
}

// startLab installs the Debian packages in a container, and starts their units as the deployment page says.
func startLab(t *testing.T, initFlags string) container {
	t.Helper()
	root := copyOfThisMachine(t)
	files := filepath.Join(root, "opt/lab")
	require.NoError(t, os.CopyFS(files, os.DirFS("testdata/lab")))
	runProgram(t, "cp", append(findDebianPackages(t), files)...)
	lab := bootContainer(t, root, "lab-1")
	lab.runScript("/opt/lab/prepare.sh")
	lab.runScript("forgeyard token create --tenant acme | forgeyard-sidecar init --user ci " + initFlags)
	lab.runScript(`echo 'cleaning: [{match: "acme/device:*", command: [/opt/lab/reset.sh], timeout: 2m}]' >>/etc/forgeyard/sidecar.yaml`)
	lab.runScript("systemctl enable --now forgeyard-sidecar")
	return lab
}

// twoJobs is a script whose second job gets the device only after a successful reset.
func twoJobs(device string) string {
	job := "runuser -u ci -- env -C /home/ci forgeyard run --scope acme/device:" + device + " --wait 3m -- true\n"
	return job + job
}

func (c container) passReset(device string) {
	c.Helper()
	c.runScript(twoJobs(device))
}

// failReset returns what a job is told about the quarantined device.
func (c container) failReset(device string) string {
	c.Helper()
	return c.failScript(118, twoJobs(device))
}

func TestSidecarUnit_ReloadsAndWaitsBeforeItStops(t *testing.T) {
	requireSystemd(t, "node", "adb")
	if !rerunInNamespaces(t) {
		return
	}
	startLab(t, "").runScript("/opt/lab/reload-and-stop.sh")
}
