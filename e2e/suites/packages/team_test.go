package packages_test

import (
	"bufio"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	teamPage     = "../../../docs/team.md"
	servicesPage = "../../../docs/guides/services.md"
)

// deployScript stays inside ssh if the job asks for that.
const deployScript = `#!/bin/sh
set -eu
ssh deploy@web1.example.com "echo deployed from $(hostname); sleep ${PAUSE:-0}"`

var (
	// pageBlock matches a shell block that begins with where and as whom it runs.
	pageBlock = regexp.MustCompile("(?ms)^```sh\n# on ([^\n]+), as (\\w+)\n(.*?)^```$")
	joinLine  = regexp.MustCompile(`(?m)^echo (\S+) \| forgeyard-sidecar init .*(sha256:\w+).*$`)
)

// team is the machines of the page.
type team struct {
	*testing.T
	places   map[string][]container // by the words of the page
	line     string                 // the last join line that was printed
	commands []string               // all that were run, on any machine
}

func TestTeamPage_WorksAsPrinted(t *testing.T) {
	requireSystemd(t, "sshd")
	if !rerunInNamespaces(t) {
		return
	}
	n := newNetwork(t, "authority", "runner-1", "runner-2", "laptop", "web1")
	authority, laptop := n.bootMachine("authority"), n.bootMachine("laptop")
	first, second := n.bootMachine("runner-1").asUser("ci"), n.bootMachine("runner-2").asUser("ci")
	authority.startSSHServer()
	n.bootMachine("web1").startSSHServer()
	first.writeScript("deploy.sh", deployScript)
	second.writeScript("deploy.sh", deployScript)
	team := &team{
		T: t,
		places: map[string][]container{
			"the authority's machine": {authority}, "each runner": {first, second}, "a runner": {first}, "the laptop": {laptop},
		},
	}

	require.Contains(t, team.runSection("2. Start the authority"), fencedJob+"\n")
	joined := team.runSection("3. Join the runners")
	require.Contains(t, joined, "Node runner-1 has joined. Its sidecar runs, and starts with the machine.\n")
	require.Contains(t, joined, fencedJob+"\n")
	team.runSection("4. Connect the laptop")
	require.LessOrEqual(t, len(team.commands), 8, team.commands)
	require.NotRegexp(t, `[<>;&]|\b(sed|tee|edit)\b`, strings.Join(team.commands, "\n"), "one command on a line, and no edited file")
	kim := laptop.asUser("kim")
	require.Regexp(t, `(?s)runner-1.*runner-2`, kim.runScript("cd /; forgeyard nodes"))
	require.Equal(t, "303", kim.runScript(`curl -sS --cacert <(sed -n 's/^    //p' .forgeyard.yaml) -o /dev/null -w '%{http_code}' \
		-H 'Origin: https://authority.example.com:7401' -d "token=$(sed -n 's/^token: //p' .forgeyard.yaml)" https://authority.example.com:7401/sign-in`))
	require.Contains(t, team.runSection("5. Fence a job"), "deployed from runner-1")

	cancelDuringSSH(first)
	reopenByMessages(second)
	team.rollBack(first)

	team.runSection("Add runners and operators later")
	authority.runScript("until forgeyard --config ada.yaml status; do sleep 0.1; done") // a reload is asynchronous
	team.runSection("Revoke access")
	require.Regexp(t, `runner-2.*revoked`, kim.runScript("forgeyard nodes"))

	page, err := os.ReadFile(teamPage)
	require.NoError(t, err)
	require.Equal(t, 6, strings.Count(string(page), "```sh\n"), "this test must run every block")
}

// runSection runs the shell block under a heading, on each machine that its comment names.
func (m *team) runSection(heading string) (output string) {
	m.Helper()
	block := pageBlock.FindStringSubmatch(readSection(m.T, teamPage, heading))
	require.NotNil(m, block, heading)
	return m.runBlock(block)
}

// runBlock runs a match of pageBlock.
func (m *team) runBlock(block []string) (output string) {
	m.Helper()
	place := block[1]
	user := block[2]
	script := m.pasteJoinLine(block[3])
	require.NotEmpty(m, m.places[place], place)
	for _, machine := range m.places[place] {
		m.commands = append(m.commands, strings.Split(strings.TrimSpace(script), "\n")...)
		output += machine.asUser(user).runScript(script)
	}
	if line := joinLine.FindString(output); line != "" {
		m.line = line
	}
	m.Logf("%s\n%s", script, output)
	return output
}

// rollBack runs each step of the rollback in the guide to many services, on the machine that the step names.
func (m *team) rollBack(runner container) {
	m.Helper()
	section := readSection(m.T, servicesPage, "Roll back")
	steps := pageBlock.FindAllStringSubmatch(section, -1)
	require.Len(m, steps, 4)
	require.Equal(m, len(steps), strings.Count(section, "```sh\n"), "each step must name its machine")
	deployBuild := func(ordinal string) string {
		return "forgeyard run --scope acme/environment:prod-shop --wait 1m --ordinal " + ordinal + " -- ./deploy.sh"
	}

	runner.runScript(deployBuild("42"))
	m.runBlock(steps[0])
	require.Contains(m, runner.failScript(117, deployBuild("43")), "build 42 breaks the login")
	require.Contains(m, m.runBlock(steps[1]), "deployed from runner-1")
	require.Contains(m, m.runBlock(steps[2]), "deployed from runner-1")
	require.Contains(m, runner.failScript(117, deployBuild("45")), "build 42 breaks the login")
	m.runBlock(steps[3])
	runner.failScript(117, deployBuild("43"))
	runner.runScript(deployBuild("45"))
}

// pasteJoinLine replaces the example of a join line with the printed one, which must differ only in its secrets.
func (m *team) pasteJoinLine(script string) string {
	if !strings.HasPrefix(script, "echo TOKEN") {
		return script
	}
	parts := joinLine.FindStringSubmatch(m.line)
	require.NotNil(m, parts)
	example := strings.NewReplacer(parts[1], "TOKEN", parts[2], "sha256:...").Replace(m.line)
	require.Contains(m, script, example)
	return strings.Replace(script, example, m.line, 1)
}

const (
	fencedJob = "forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy.sh"
	jobLink   = "https://gitlab.example.com/shop/-/jobs/4711"
)

// cancelDuringSSH cancels a job of GitLab while its remote command runs.
func cancelDuringSSH(runner container) {
	runner.Helper()
	job := runner.prepareScript("echo $$ >job.pid\nexec env PAUSE=600 GITLAB_CI=true GITLAB_USER_LOGIN=ada CI_JOB_URL=" + jobLink + " " + fencedJob)
	job.Stderr = os.Stderr
	output, err := job.StdoutPipe()
	require.NoError(runner, err)
	require.NoError(runner, job.Start())
	line, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(runner, err)
	require.Contains(runner, line, "deployed from")
	runner.runScript(`kill -TERM "$(cat job.pid)"`)
	require.Error(runner, job.Wait())
}

// reopenByMessages meets the block, and runs only the commands that the messages print.
func reopenByMessages(runner container) {
	runner.Helper()
	findCommand := func(pattern, message string) string {
		found := regexp.MustCompile(pattern).FindStringSubmatch(message)
		require.NotNil(runner, found, message)
		return found[1]
	}
	jobWithoutWait := strings.Replace(fencedJob, " --wait 30m", "", 1)
	rejection := runner.failScript(118, jobWithoutWait)
	require.Contains(runner, rejection, "The block ends by itself at")
	require.Contains(runner, rejection, "ada's job ("+jobLink+") was cancelled during ssh to web1")

	explanation := runner.runScript(findCommand("`(forgeyard [^`]+)`", rejection))
	runner.Log(explanation)
	reopen := findCommand(`(?m)(forgeyard reopen .*--seen TEXT)`, explanation)
	runner.runScript(strings.NewReplacer("OUTCOME", "failed", "TEXT", "'web1 still runs v40'").Replace(reopen))
	require.Contains(runner, runner.runScript(fencedJob), "deployed from runner-2")
}

func TestJoinLine_WorksAfterEachFailure(t *testing.T) {
	requireSystemd(t, "sshd")
	if !rerunInNamespaces(t) {
		return
	}
	n := newNetwork(t, "authority", "runner-1")
	authority, runner := n.bootMachine("authority"), n.bootMachine("runner-1")
	authority.runScript(`forgeyard-authority init
		sed -i 's/:740/:840/' /etc/forgeyard/{authority,operator}.yaml
		forgeyard-authority ca rotate -c /etc/forgeyard/authority.yaml
		systemctl enable --now forgeyard-authority
		forgeyard-authority check-config`)
	printLine := func(flags string) string {
		return strings.TrimSpace(authority.runScript("forgeyard token create --tenant acme --join-line " + flags))
	}
	line := printLine("")
	require.Contains(t, line, " --authority authority,10.74.0.1 --ports 8400,8401 ")

	const listFiles = "find /etc/forgeyard /etc/systemd/system /var/lib/forgeyard-sidecar -printf '%p %T@\\n'"
	before := runner.runScript(listFiles)
	require.Contains(t, runner.failScript(1, printLine("--valid-for 1ms")+" --user ci"), "spent or expired")
	require.Contains(t, runner.failScript(1, line+" --ports 8400,9"), "the token was not sent")
	require.Contains(t, runner.failScript(1, line+" --ca-fingerprint sha256:"+strings.Repeat("0", 64)), "another fingerprint")
	byOtherName := strings.Replace(line, "authority,10.74.0.1", "authority.example.com", 1)
	require.Contains(t, runner.failScript(1, byOtherName), "ca renew-server")
	require.Contains(t, authority.asUser("kim").failScript(1, "forgeyard-authority init --dir /etc/other"), "as root")
	require.Contains(t, runner.failScript(2, line+" --user nobody-has-this-name"), "no such user")
	require.Contains(t, runner.asUser("ci").failScript(1, line), "needs root")
	require.Contains(t, runner.failScript(1, "unshare --mount sh -ec 'mount -t tmpfs none /run/systemd; sh' <<'END'\n"+line+"\nEND"), "needs systemd")
	require.Equal(t, before, runner.runScript(listFiles))

	require.Contains(t, runner.failScript(1, line+" --ports 9,8401"), "has not connected")
	require.Contains(t, runner.failScript(1, line), "spent or expired")
	line = printLine("")
	require.Contains(t, runner.runScript(line), "Node runner-1 has joined")
	require.Contains(t, runner.runScript(line+" --user ci"), "the token is not used")
	require.Contains(t, runner.failScript(1, line+" --node other"), "already set up in another way")
	runner.runScript("mv /etc/forgeyard/sidecar.yaml .") // as that message says
	line = printLine("") + " --node other --user ci"
	require.Contains(t, runner.runScript(line), "Node other has joined")

	const job = "forgeyard run --scope acme/environment:prod -- "
	require.Contains(t, runner.failScript(1, job+"sh <<'END'\n"+line+"\nEND"), "jobs use the sidecar")
	runner.runScript("forgeyard-sidecar check-config; dpkg --force-unsafe-io --install /opt/network/*.deb; test \"$(stat -c %U /var/lib/forgeyard-sidecar)\" = ci")
	runner.runScript("systemctl restart forgeyard-sidecar")
	runner.asUser("ci").runScript("forgeyard run --wait 1m --scope acme/environment:prod -- true")
}
