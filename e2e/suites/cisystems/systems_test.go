package cisystems_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Exit codes of a run that a newer one has replaced, and of one that is older than another.
const (
	replaced = 114
	outdated = 117
)

func TestConvertedJobsBehaveAsInTheirSystem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		system  string
		files   []string
		stories []func(*site)
	}{
		{"github", []string{"public/github/*", "own/github/*"}, []func(*site){pagesKeepTheirGroup, branchesAreData, parallelJobsAreCancelled}},
		{"gitlab", []string{"public/gitlab/*", "own/gitlab/*.yml", "own/gitlab/templates/*"}, []func(*site){resourceGroupsQueue, jobsAreInterrupted}},
		{"buildkite", []string{"public/buildkite/*", "own/buildkite/*"}, []func(*site){stepsAreLimited, nobodyPassesAGate, buildsCancelWithinTheirPipeline}},
		{"azure", []string{"public/azure/*", "own/azure/*"}, []func(*site){stagesRunInSequence, onlyTheLatestStageRuns, pipelinesShareAnEnvironment}},
		{"jenkins", []string{"public/jenkins/*", "own/jenkins/*"}, []func(*site){buildsDoNotOverlap, resourcesAreLocked}},
	} {
		t.Run(c.system, func(t *testing.T) {
			s := newSite(t, c.system, c.files...)
			for _, story := range c.stories {
				story(s)
			}
		})
	}
}

// A run holds the group from build to deploy. Of those that wait meanwhile, only the newest runs.
func pagesKeepTheirGroup(s *site) {
	run := func(id string) values { return values{"GITHUB_REPOSITORY": "acme/site", "GITHUB_RUN_ID": id} }
	const first, last = "pages.yml: a new job that all", "pages.yml: a new job that needs all"
	s.startStepByTitle(first, run("1")).requireExit(0)
	second := s.startStepByTitle(first, run("2")).requireWaiting()
	fourth := s.startStepByTitle(first, run("4")).requireWaiting()
	second.requireExit(replaced)
	s.startStepByTitle(first, run("3")).requireExit(replaced)
	s.startStepByTitle(first, values{"GITHUB_REPOSITORY": "acme/other", "GITHUB_RUN_ID": "5"}).requireExit(0)
	s.startStepByTitle(last, run("1")).requireExit(0)
	fourth.requireExit(0)
}

// A push cancels the run of its own branch only, whatever the branch is called.
func branchesAreData(s *site) {
	proof := filepath.Join(s.t.TempDir(), "executed")
	push := func(branch string) *job {
		return s.startStepByTitle("job preview", values{"GITHUB_REPOSITORY": "acme/site", "GITHUB_RUN_ID": s.nextRun(), "${{ github.head_ref }}": branch}).requireStarted()
	}
	odd := `fix/"; $(touch ` + proof + `) '..//ü`
	old, other := push(odd), push(odd+" ")
	newer := push(odd)
	old.requireExit(replaced)
	other.finish()
	newer.finish()
	_, err := os.Stat(proof)
	require.ErrorIs(s.t, err, os.ErrNotExist)
}

// The jobs of one run do not disturb each other. A newer run cancels them, and not the reverse.
func parallelJobsAreCancelled(s *site) {
	const first, last = "ci.yml: a new job that all", "ci.yml: a new job that needs all"
	run := func(id, index string) values {
		return values{
			"GITHUB_REPOSITORY": "acme/site", "GITHUB_RUN_ID": id, "${{ github.workflow }}": "CI", "${{ strategy.job-index }}": index,
			"${{ github.head_ref || github.ref }}": "feature", "${{ (github.ref != 'refs/heads/main') && 'cancel-previous' || 'latest' }}": "cancel-previous",
		}
	}
	s.startStepByTitle(first, run("11", "")).requireExit(0)
	one, two := s.startStepByTitle("job test", run("11", "0")).requireStarted(), s.startStepByTitle("job test", run("11", "1")).requireStarted()
	s.startStepByTitle(first, run("12", "")).requireExit(0)
	newer := s.startStepByTitle("job test", run("12", "0")).requireStarted()
	one.requireExit(replaced)
	two.finish()
	s.startStepByTitle("job test", run("11", "0")).requireExit(outdated)
	s.startStepByTitle(last, run("11", "")).requireExit(0)
	newer.finish()
	s.startStepByTitle(last, run("12", "")).requireExit(0)
}

// All jobs of a resource group run, one at a time. Another branch has a group of its own.
func resourceGroupsQueue(s *site) {
	stop := func(slug string) *job {
		return s.startStepByTitle("job review-stop", values{"CI_PROJECT_PATH": "acme/shop", "CI_COMMIT_REF_SLUG": slug})
	}
	first := stop("fix-1").requireStarted()
	second, third := stop("fix-1").requireWaiting(), stop("fix-1").requireWaiting()
	stop("fix-2").requireStarted().finish()
	first.finish()
	second.requireStarted().finish()
	third.requireStarted().finish()
}

func jobsAreInterrupted(s *site) {
	test := func(source string) *job {
		return s.startStepByTitle("job test", values{
			"CI_PROJECT_PATH": "acme/shop", "CI_COMMIT_REF_NAME": "main", "CI_JOB_NAME": "test", "CI_PIPELINE_ID": s.nextRun(), "CI_PIPELINE_SOURCE": source,
		}).requireStarted()
	}
	old := test("push")
	newer := test("push")
	old.requireExit(replaced)
	test("schedule").finish()
	newer.finish()
}

// One job deploys at a time, and two use the browsers.
func stepsAreLimited(s *site) {
	deploy := s.startStepByTitle(":docker::rocket:", nil).requireStarted()
	next := s.startStepByTitle(":docker::rocket:", nil).requireWaiting()
	deploy.finish()
	next.requireStarted().finish()

	one, two := s.startStepByTitle(`"browser"`, nil).requireStarted(), s.startStepByTitle(`"browser"`, nil).requireStarted()
	three := s.startStepByTitle(`"browser"`, nil).requireWaiting()
	one.finish()
	three.requireStarted().finish()
	two.finish()
}

func nobodyPassesAGate(s *site) {
	s.startStepByTitle(`"open"`, values{"BUILDKITE_BUILD_ID": "1"}).requireStarted().finish()
	next := s.startStepByTitle(`"open"`, values{"BUILDKITE_BUILD_ID": "2"}).requireWaiting()
	s.startStepByTitle(`"close"`, values{"BUILDKITE_BUILD_ID": "1"}).requireStarted().finish()
	next.requireStarted().finish()

	// The tests inside the gate fail, so only the added step runs.
	third := s.startStepByTitle(`"open"`, values{"BUILDKITE_BUILD_ID": "3"}).requireWaiting()
	s.startStepByTitle("allow_dependency_failure", values{"BUILDKITE_BUILD_ID": "2"}).requireExit(0)
	third.requireStarted().finish()
}

// A build cancels older ones of its pipeline. It waits for another pipeline, whose numbers are unrelated.
func buildsCancelWithinTheirPipeline(s *site) {
	build := func(pipeline, number string) *job {
		return s.startStepByTitle(`"devices"`, values{"${BUILDKITE_BRANCH}": "main", "BUILDKITE_PIPELINE_ID": pipeline, "BUILDKITE_BUILD_NUMBER": number})
	}
	old := build("app", "900").requireStarted()
	newer := build("app", "902").requireStarted()
	old.requireExit(replaced)
	build("app", "901").requireExit(outdated)
	other := build("firmware", "7").requireWaiting()
	newer.finish()
	other.requireStarted().finish()
}

// With sequential, every run deploys. Another environment does not wait.
func stagesRunInSequence(s *site) {
	deploy := func(environment string) *job {
		return s.startStepByTitle("job DeployApp", values{"SYSTEM_TEAMPROJECT": "Web Shop", "SYSTEM_DEFINITIONID": "7", "${{ parameters.environment }}": environment})
	}
	first := deploy("dev").requireStarted()
	second, third := deploy("dev").requireWaiting(), deploy("Dev").requireWaiting()
	deploy("review").requireStarted().finish()
	first.finish()
	second.requireStarted().finish()
	third.requireStarted().finish()
}

// With runLatest on a stage, the branches take turns, and a run replaces the waiting one of its branch.
func onlyTheLatestStageRuns(s *site) {
	docs := func(branch string) *job {
		return s.startStepByTitle("job docs", values{"SYSTEM_TEAMPROJECT": "Web Shop", "SYSTEM_DEFINITIONID": "8", "BUILD_BUILDID": s.nextRun(), "BUILD_SOURCEBRANCH": branch})
	}
	first := docs("refs/heads/main").requireStarted()
	second, other := docs("refs/heads/main").requireWaiting(), docs("refs/heads/next").requireWaiting()
	third := docs("refs/heads/main").requireWaiting()
	second.requireExit(replaced)
	first.finish()
	other.requireStarted().finish()
	third.requireStarted().finish()
}

// A stage keeps its environment from job to job. The older run of another pipeline still deploys.
func pipelinesShareAnEnvironment(s *site) {
	run := func(pipeline, id string) values {
		return values{"SYSTEM_TEAMPROJECT": "Web Shop", "SYSTEM_STAGENAME": "Production", "SYSTEM_DEFINITIONID": pipeline, "BUILD_BUILDID": id}
	}
	s.startStepByTitle("job web", run("8", "52")).requireStarted().finish()
	other := s.startStepByTitle("job web", run("9", "51")).requireWaiting()
	s.startStepByTitle("job smoke", run("8", "52")).requireStarted().finish()
	other.requireStarted().finish()
	s.startStepByTitle("job web", run("8", "50")).requireExit(outdated)
	next := s.startStepByTitle("job web", run("9", "53")).requireWaiting()
	s.startStepByTitle("condition: always()", run("9", "51")).requireExit(0)
	next.requireStarted().finish()
}

func buildsDoNotOverlap(s *site) {
	const first, last = "public/jenkins/Jenkinsfile: a new first", "public/jenkins/Jenkinsfile: a new last"
	build := func(n string) values {
		return values{"JOB_NAME": "infra/k8s/fix%2F1", "BUILD_TAG": "jenkins-infra-" + n}
	}
	s.startStepByTitle(first, build("1")).requireExit(0)
	second := s.startStepByTitle(first, build("2")).requireWaiting()
	s.startStepByTitle(last, build("1")).requireExit(0)
	second.requireExit(0)
	s.MustRun("concurrency", "freeze", "acme/*", "--until", "1h", "--reason", "incident")
	s.startStepByTitle(last, build("2")).requireExit(0)
	s.MustRun("concurrency", "unfreeze", "acme/*", "--reason", "over")
	s.startStepByTitle(first, build("3")).requireExit(0)
}

// The label has two boards that are not reserved. A lock without a quantity waits for both.
func resourcesAreLocked(s *site) {
	one, two := s.startStepByTitle("stage 'Boards'", nil).requireStarted(), s.startStepByTitle("stage 'Boards'", nil).requireStarted()
	all := s.startStepByTitle("stage 'Firmware'", nil).requireWaiting()
	one.finish()
	two.finish()
	all.requireStarted()
	late := s.startStepByTitle("stage 'Boards'", nil).requireWaiting()
	all.finish()
	late.requireStarted().finish()

	report := s.startStepByTitle("stage 'Report'", nil).requireStarted()
	s.startStepByTitle("stage 'Report'", nil).requireExit(0)
	report.finish()

	deploy := func() *job {
		return s.startStepByTitle("stage 'Deploy'", values{"${env.BRANCH_NAME}": "main", "JOB_NAME": "shop", "${currentBuild.startTimeInMillis}": s.nextRun()})
	}
	running := deploy().requireStarted()
	older, newest := deploy().requireWaiting(), deploy().requireWaiting()
	older.requireExit(replaced)
	running.finish()
	newest.requireStarted().finish()
}
