package runners_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// This file has what the tables of dead and of healthy jobs share: a job of docs/ci.md, and the job behind it.

// The scripts of a job. A line of each says that it has begun.
const (
	build   = "build"
	deploy  = "deploy"
	cleanUp = "cleanup"
)

// workScript starts remote work. Then it appends a line to NAME.work twice a second, until the test lets it finish.
// It prints nothing meanwhile, so a log without a reader does not end it.
const workScript = `#!/bin/bash -e
name=$(basename "$0" .sh)
echo working >>"$name.work"
(echo v41; read -r) <>"/dev/tcp/${SERVER/://}" >&0
echo "$name has begun"
while [ ! -e "$name.done" ] && [ ! -e "$CODE" ]; do
	sleep 0.5
	echo working >>"$name.work"
done
`

// deployment is a job with the scripts build.sh, deploy.sh and cleanup.sh, and with a scope of its own.
type deployment struct {
	*job
	team  *team
	scope string
}

func (m *team) newDeployment(t *testing.T) *deployment {
	t.Helper()
	j := m.newJob(t)
	j.env = append(j.env, "SERVER="+startEchoServer(t))
	runShell(t, `chmod -R a+rwX "$1"`, j.dir)
	d := &deployment{job: j, team: m, scope: "acme/environment:" + filepath.Base(j.dir)}
	for _, name := range []string{build, deploy, cleanUp} {
		d.writeScript(name, workScript)
	}
	return d
}

// writeScript creates NAME.sh, which every user can run.
func (d *deployment) writeScript(name, text string) {
	exectest.Write(d.t, d.path("repo/"+name+".sh"), []byte(text))
}

// letFinish ends these scripts, at once if they start later.
func (d *deployment) letFinish(scripts ...string) {
	for _, name := range scripts {
		d.writeFile("repo/"+name+".done", "")
	}
}

func (d *deployment) awaitScript(name string) {
	d.t.Helper()
	d.awaitLog(name + " has begun")
}

// awaitWork waits until a script has worked for that much longer. A freeze of the machine does not count.
func (d *deployment) awaitWork(name string, duration time.Duration) {
	d.t.Helper()
	countWork := func() time.Duration {
		lines := strings.Count(poll.ReadText(d.path("repo/"+name+".work")), "\n")
		return time.Duration(lines) * time.Second / 2
	}
	goal := countWork() + duration
	hasWorked := poll.Until(duration+waitTimeout, time.Second/2, func() bool { return countWork() >= goal })
	require.True(d.t, hasWorked, "%s has stopped", name)
}

// readLastWork returns when one of these scripts has last worked, or the zero time.
func (d *deployment) readLastWork(scripts ...string) (last time.Time) {
	for _, name := range scripts {
		if info, err := os.Stat(d.path("repo/" + name + ".work")); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

// measureAfterlife returns for how long a lease has outlasted the last work of its job.
func (d *deployment) measureAfterlife(ended *pb.Lease) time.Duration {
	return ended.GetEndedAt().AsTime().Sub(d.readLastWork(build, deploy, cleanUp))
}

// readPrintedJob returns the text of a job, with the scope of d.
func (d *deployment) readPrintedJob(printed printedJob) string {
	if printed.oldFile != "" {
		return strings.ReplaceAll(readOldCopy(d.t, printed.oldFile), pageScope, d.scope)
	}
	return strings.ReplaceAll(readRecipe(d.t, ciPage, printed.text), pageScope, d.scope)
}

var scriptKey = regexp.MustCompile(`(?m)^( +)script:\n`)

// startPipeline puts build.sh before the first line of the script.
func (d *deployment) startPipeline(on executor, pipeline string) {
	d.t.Helper()
	require.Regexp(d.t, scriptKey, pipeline)
	d.startOnGitLab(on, scriptKey.ReplaceAllString(pipeline, "${0}${1}  - ./build.sh\n"))
}

// startWorkflow runs build.sh in place of the checkout. It puts the other scripts under `forgeyard run`, so that a job
// of the Action has steps of both kinds.
func (d *deployment) startWorkflow(workflow string) {
	d.t.Helper()
	var parsed struct {
		Jobs map[string]struct {
			Steps []struct {
				Uses, Run, If string
				With          inputs
			}
		}
	}
	workflow = strings.ReplaceAll(workflow, "${{ github.run_id }}", "77")
	workflow = strings.ReplaceAll(workflow, "run: exec ./", "run: exec forgeyard run --scope "+d.scope+" --wait 1m -- ./")
	require.NoError(d.t, yaml.Unmarshal([]byte(workflow), &parsed))
	var uses []inputs
	var scripts []string
	for _, step := range parsed.Jobs["deploy"].Steps {
		switch {
		case strings.HasPrefix(step.Uses, "forgeyard/"):
			uses = append(uses, step.With)
		case strings.HasPrefix(step.Uses, "actions/checkout"):
			scripts = append(scripts, "exec ./build.sh")
		case step.If == "":
			scripts = append(scripts, step.Run)
		default:
			require.Equal(d.t, "always() && steps.lease.outcome == 'success'", step.If)
			scripts = append(scripts, "# always\n"+`[ -n "$FORGEYARD_SCOPE" ] || exit 0`+"\n"+step.Run)
		}
	}
	d.startWorker(uses, scripts...)
}

// startElsewhere starts a job for the same scope on another machine.
func (d *deployment) startElsewhere(wait time.Duration, script string) *job {
	d.t.Helper()
	j := d.team.newJob(d.t)
	j.env = append(j.env, "FORGEYARD_SOCKET="+d.team.other.Socket)
	return j.start(d.team.Forgeyard(), "run", "--scope", d.scope, "--wait", wait.String(), "--", "sh", "-c", script)
}

// startNextJob starts a job that has the scope for long enough to meet a script that still works.
func (d *deployment) startNextJob(wait time.Duration) *job {
	d.t.Helper()
	return d.startElsewhere(wait, "touch started; sleep 2")
}

// requireNextJobFollows waits for the next job. It must succeed, and start after the last work of these scripts.
func (d *deployment) requireNextJobFollows(next *job, scripts ...string) (started time.Time) {
	d.t.Helper()
	require.True(d.t, next.awaitExit(), "the next job has failed")
	info, err := os.Stat(next.path("repo/started"))
	require.NoError(d.t, err)
	require.Less(d.t, d.readLastWork(scripts...), info.ModTime(), "the job has worked beside the next one")
	return info.ModTime()
}

// requireOneLease returns the lease of the job, which must have ended.
func (d *deployment) requireOneLease() *pb.Lease {
	d.t.Helper()
	out, err := d.team.OperatorCommand("leases", "--ended", "--scope", d.scope, "--node", d.team.runner.Node, "-o", "json").Output()
	require.NoError(d.t, err)
	var list pb.ListLeasesResponse
	require.NoError(d.t, protojson.Unmarshal(out, &list))
	require.Len(d.t, list.GetLeases(), 1)
	return list.GetLeases()[0].GetLease()
}

// runSideBySide runs all rows at once, whatever -parallel says, because they mostly wait. So that their starts do
// not starve each other, only a few rows are between their start and their call of ready.
func runSideBySide[Row fmt.Stringer](t *testing.T, rows []Row, test func(t *testing.T, row Row, ready func())) {
	var all sync.WaitGroup
	starting := make(chan struct{}, 4)
	for _, row := range rows {
		starting <- struct{}{}
		ready := sync.OnceFunc(func() { <-starting })
		all.Go(func() {
			defer ready()
			t.Run(row.String(), func(t *testing.T) { test(t, row, ready) })
		})
	}
	all.Wait()
}
