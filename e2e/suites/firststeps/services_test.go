package firststeps_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// The reader's scripts write to the file "done". Build 42 lasts until the test ends it, and the suites api and ui end
// only if they run side by side.
const (
	serviceDeployScript = `#!/bin/sh
echo "deploying $1 $2"
while [ "$2" = 42 ] && [ ! -e end-42 ]; do sleep 0.1; done
[ "$2" != my-branch ] || exit 7
echo "$1 $2" >>done
`
	serviceTestScript = `#!/bin/sh
touch "began-$1"
until [ "$1" = checkout ] || { [ -e began-api ] && [ -e began-ui ]; }; do sleep 0.1; done
echo tested >>done
`
)

const (
	stagingShop = "--scope acme/environment:staging-shop"
	prodShop    = "--scope acme/environment:prod-shop"
)

// guideReader runs the blocks of a guide in their order.
type guideReader struct {
	*shell
	blocks [][]string // the whole match, the language and the code of those that have not run
}

func TestServicesGuide_RunsAsPrinted(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	page := readPage(t, "docs/guides/services.md")
	require.LessOrEqual(t, len(page), 8000, "details belong on the page of their topic")
	g := &guideReader{shell: newNewcomer(t).openShell()}
	g.blocks = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```\n").FindAllStringSubmatch(page, -1)
	g.saveDeployScript(serviceDeployScript)
	exectest.Write(t, filepath.Join(g.checkout, "test.sh"), []byte(serviceTestScript))
	g.pasteBlock("forgeyard dev &\n", "The dashboard is at ...")

	g.pasteBlock(g.takeBlock("sh"), "")
	g.requireDone("shop 41", "search 7", "tested")
	g.testOwnBuild()
	g.keepStaging()
	g.rollBack()
	g.waitOnCheapRunner()
	require.Empty(t, g.blocks, "blocks of the page that have not run")
}

func (g *guideReader) testOwnBuild() {
	steps := g.readWorkflow("deploy-and-test.yml")
	require.Len(g.t, steps, 3)
	for _, step := range steps[:2] {
		g.pasteBlock(step, "")
		g.requireExit("forgeyard run "+stagingShop+" -- true", 113)
	}
	g.pasteBlock(steps[2], "")
	g.requireDone("shop 77", "tested", "tested")
}

func (g *guideReader) keepStaging() {
	g.requireExit(strings.TrimSpace(g.takeBlock("sh")), 7)
	g.requireExit("forgeyard run "+stagingShop+" -- true", 113)
	g.pasteBlock(g.takeBlock("sh"), "")

	const search = "--scope acme/environment:staging-search"
	g.startWaitingJob("forgeyard run --shared " + stagingShop + " " + search + " --wait 5m -- ./test.sh checkout")
	g.requireExit("forgeyard run "+search+" --wait 30s -- ./deploy.sh search 8", 0)
	g.pasteBlock(g.takeBlock("sh"), "- The pipeline kim has kept the scope ...")
	g.requireExit("wait $waiting", 0)
	g.requireDone("shop my-fix", "search 8", "tested")
}

// rollBack has build 43 in the queue from before the freeze until after its end. The suite packages runs
// each step on the machine that it names.
func (g *guideReader) rollBack() {
	g.pasteBlock("forgeyard run "+prodShop+" --wait 1m --ordinal 42 -- ./deploy.sh shop 42 &\n", "deploying shop 42")
	g.startWaitingJob("forgeyard run " + prodShop + " --wait 5m --ordinal 43 -- ./deploy.sh shop 43")
	g.pasteBlock(g.takeBlock("sh"), "")
	g.pasteBlock("touch end-42\n", "")
	g.pasteBlock(g.takeBlock("sh"), "")
	g.requireExit("forgeyard run "+prodShop+" --ordinal 42 -- ./deploy.sh shop 42", 117)
	g.pasteBlock(g.takeBlock("sh"), "")
	g.pasteBlock(g.takeBlock("sh"), "")
	g.requireExit("wait $waiting", 117)
	g.requireDone("shop 42", "shop 41", "shop 44")
}

func (g *guideReader) waitOnCheapRunner() {
	steps := g.readWorkflow("waiting-pool.yml")
	require.Len(g.t, steps, 3)
	g.pasteBlock(steps[0], "")
	g.requireExit("forgeyard run "+prodShop+" -- true", 113)
	g.pasteBlock(steps[1], "")
	g.pasteBlock(steps[2], "")
	g.requireDone("shop 77")
	g.requireExit("forgeyard run "+prodShop+" --ordinal 76 -- true", 117)
}

func (g *guideReader) takeBlock(language string) string {
	g.t.Helper()
	require.NotEmpty(g.t, g.blocks)
	block := g.blocks[0]
	g.blocks = g.blocks[1:]
	require.Equal(g.t, language, block[1], block[2])
	return block[2]
}

var (
	workflowVariable = regexp.MustCompile(`(?m)^  ([A-Z]+): (.*)$`)
	workflowStep     = regexp.MustCompile(`(?m)^ +- run: (.*)$`)
)

// readWorkflow returns a shell block for each `run:` step of the run 77. That of a matrix runs its two jobs at once.
func (g *guideReader) readWorkflow(example string) (steps []string) {
	workflow := strings.ReplaceAll(readPage(g.t, "docs/examples/ci/"+example), "${{ github.run_id }}", "77")
	variables := "GITHUB_RUN_ID=77"
	for _, m := range workflowVariable.FindAllStringSubmatch(workflow, -1) {
		variables += " " + m[1] + "=" + m[2]
	}
	const suite = "${{ matrix.suite }}"
	for _, m := range workflowStep.FindAllStringSubmatch(workflow, -1) {
		step := fmt.Sprintf("(export %s; %s)", variables, m[1])
		if strings.Contains(step, suite) {
			step = strings.ReplaceAll(step, suite, "api") + " &\n" + strings.ReplaceAll(step, suite, "ui") + " && wait $!"
		}
		steps = append(steps, step+"\n")
	}
	return steps
}

// startWaitingJob returns when the job is in the queue. The shell's variable "waiting" has its process id.
func (g *guideReader) startWaitingJob(command string) {
	g.t.Helper()
	g.pasteBlock(command+" &\nwaiting=$!\nuntil forgeyard waiters | grep -q acme/; do sleep 0.1; done\n", "")
}

func (g *guideReader) requireExit(command string, code int) {
	g.t.Helper()
	g.pasteBlock(fmt.Sprintf("%s\ncode=$?; echo \"exit code $code\"; [ $code = %d ]\n", command, code), "")
}

// requireDone checks what the scripts have done since its last call.
func (g *guideReader) requireDone(lines ...string) {
	g.t.Helper()
	file := filepath.Join(g.checkout, "done")
	require.Equal(g.t, strings.Join(lines, "\n")+"\n", poll.ReadText(file), g.readScreen())
	require.NoError(g.t, os.Remove(file))
}
