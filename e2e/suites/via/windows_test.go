package via_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

// wineScript builds the programs into the folder $1, and prepares Wine there.
const wineScript = `
GOOS=windows GOARCH=amd64 go build -o "$1/forgeyard.exe" ../../../sidecar/cmd/forgeyard
GOOS=windows GOARCH=amd64 go build -o "$1/job.exe" ./testdata/windows
wineboot -i
x86_64-w64-mingw32-gcc -shared -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll" testdata/windows/prng.c -ladvapi32
cp "$1/job.exe" "$WINEPREFIX/drive_c/windows/ssh.exe"
wineserver -w
`

// windows is a laptop whose jobs run under Wine.
type windows struct {
	*laptop
	env []string
}

func (m *team) addWindows(t *testing.T, gate cluster.SidecarConfig) windows {
	w := windows{laptop: m.addLaptop(t, gate)}
	w.env = []string{"WINEPREFIX=" + w.dir + "/wine", "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml=", "SSH_BRIDGE=" + w.startSSHBridge()}
	setUp := exec.Command("sh", "-ec", wineScript, "sh", w.dir)
	setUp.Env = append(os.Environ(), w.env...)
	code, out := fixture.Run(setUp)
	require.Zero(t, code, out)
	return w
}

// startSSHBridge starts the real ssh for each connection, because a program under Wine cannot have pipes to it.
func (l *laptop) startSSHBridge() (address string) {
	listener := l.listen("127.0.0.1:0")
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			socket, _ := conn.(*net.TCPConn).File()
			ssh := exec.Command("ip", "netns", "exec", l.network, l.dir+"/bin/ssh", "-T", "gate")
			ssh.Env = append(os.Environ(), "LAPTOP="+l.dir)
			ssh.Stdin = socket
			ssh.Stdout = socket
			go func() {
				defer conn.Close()
				defer socket.Close()
				_ = ssh.Run() // the job reports a failure
			}()
		}
	}()
	return listener.Addr().String()
}

func (w windows) startJob(scope string, args ...string) job {
	return w.startHere(w.env, "wine", append([]string{"forgeyard.exe", "run", "--via", "gate", "--scope", scope, "--wait", "1m"}, args...)...)
}

// requireExitCode asks cmd for the code, because Linux sees only its last eight bits.
func (w windows) requireExitCode(scope string, code uint32) {
	const batch = "@forgeyard.exe run --via gate --scope %s --ordinal 9 -- job.exe exit %d\r\n@echo %%errorlevel%% >code\r\n@exit 0\r\n"
	w.write("job.bat", fmt.Sprintf(batch, scope, code))
	w.startHere(w.env, "wine", "cmd", "/c", "job.bat").requireExit(0)
	require.Equal(w.t, fmt.Sprint(int32(code)), strings.TrimSpace(w.read("code")))
}

func (w windows) requireArgumentsOfBatchFile() {
	const scope, batch = free + "batch", `Program Files (x86)\tool.cmd`
	w.runScript("mkdir 'Program Files (x86)'")
	w.write("Program Files (x86)/tool.cmd", "@job.exe arguments %*\r\n@exit /b 7\r\n")
	typed := []string{"two words", "https://example.com/?a=1&b=2", "", "a|b>c", "^caret", "!PATH!", `C:\folder\`}

	w.startJob(scope, append([]string{"--", batch}, typed...)...).requireExit(7)

	require.Equal(w.t, fmt.Sprintf("%q", typed), w.read("arguments"))
	for _, refused := range []string{"%PATH%", `say "hello"`, `C:\two words\`} {
		require.Contains(w.t, w.startJob(scope, "--", batch, refused).requireExit(exitUsage), "is a batch file")
	}
}

func (w windows) requireEndOfGrandchild(scope string, strike func(job)) {
	w.write("steps", "")
	w.write("next", "")
	j := w.startJob(scope, "--", "job.exe", "start-steps")
	w.awaitFile("steps")
	next := w.queueNext(scope)

	strike(j)

	next.requireExit(0)
	require.Positive(w.t, w.measureGap("next", "take-steps"))
}

func TestVia_RunsUnderWine(t *testing.T) {
	fixture.FindProgram(t, "wine")
	fixture.FindProgram(t, "x86_64-w64-mingw32-gcc")
	m := startTeam(t)
	if m == nil {
		return
	}
	w := m.addWindows(t, cluster.SidecarConfig{Providers: []cluster.Provider{{Name: "shop", URL: startShop(t).URL}}})

	w.startJob(checked+"write", "--", "job.exe", "write").requireExit(0)
	response, epoch, _ := strings.Cut(strings.TrimSpace(w.read("response")), "\n")
	require.NotEmpty(t, epoch)
	require.Equal(t, "POST /write token="+epoch, response)

	w.requireArgumentsOfBatchFile()

	w.startOnOther("--scope", checked+"codes", "--ordinal", "8", "--", "true").requireExit(0)
	w.requireExitCode(checked+"codes", 256)
	w.startOnOther("--scope", checked+"codes", "--ordinal", "8", "--", "true").requireExit(0) // 9 has not succeeded
	const accessViolation = 0xC0000005
	w.requireExitCode(checked+"codes", accessViolation)
	w.startOnOther("--scope", checked+"codes", "--", "true").requireExit(exitBlocked)

	w.requireEndOfGrandchild(free+"killed", func(j job) { j.signal(syscall.SIGKILL) })
	w.requireEndOfGrandchild(free+"partition", func(job) { w.dropPackets() })
}
