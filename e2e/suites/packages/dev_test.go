package packages_test

import (
	"bufio"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDev_OrdinaryUserFencesAScriptWithTwoCommands(t *testing.T) {
	requireSystemd(t, "sshd")
	if !rerunInNamespaces(t) {
		return
	}
	n := newNetwork(t, "laptop", "web1")
	n.bootMachine("web1").startSSHServer()
	kim := n.bootMachine("laptop").asUser("kim")
	kim.writeScript("deploy.sh", deployScript)
	require.Contains(t, kim.failScript(116, confinedJobWithoutWait), "`forgeyard dev`")

	dev := kim.prepareScript("echo $$ >dev.pid\nexec forgeyard dev")
	dev.Stderr = os.Stderr
	output, err := dev.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, dev.Start())
	greeting := bufio.NewScanner(output)
	for !strings.HasPrefix(greeting.Text(), "  ") {
		require.True(t, greeting.Scan(), "it prints the next command")
	}
	next := strings.TrimSpace(greeting.Text())
	require.Equal(t, strings.Replace(confinedJobWithoutWait, " -- ", " --wait 30m -- ", 1), next)

	require.Contains(t, kim.runScript(next), "deployed from laptop")
	require.Regexp(t, `web1\.example\.com:22 +succeeded`, kim.runScript("forgeyard effects"))
	kim.runScript(`kill -INT "$(cat dev.pid)"`)
	require.NoError(t, dev.Wait())
}

const confinedJobWithoutWait = "forgeyard run --confine --scope acme/environment:prod -- ./deploy.sh"
