package client

import (
	"cmp"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Origin tells users where the holder comes from: the page of its job, and who started the job.
// Requests that wait for the scope get it too. Acquire refuses an invalid one with a *RefusedError.
func Origin(o lease.Origin) Option {
	return func(opts *options) { opts.request.Link, opts.request.By = o.Link, o.By }
}

// The variables that OriginOfJob reads before those of any CI system.
const (
	LinkVariable = "FORGEYARD_LINK"
	ByVariable   = "FORGEYARD_BY"
)

// OriginOfJob returns the origin that the environment describes: LinkVariable and ByVariable, or
// else the variables of GitHub Actions, GitLab CI, Azure Pipelines, Buildkite or Jenkins. It leaves
// out invalid values. Pass os.Getenv.
func OriginOfJob(getenv func(string) string) lease.Origin {
	own := lease.Origin{Link: getenv(LinkVariable), By: getenv(ByVariable)}.Valid()
	ci := originFromCIEnv(getenv).Valid()
	return lease.Origin{Link: cmp.Or(own.Link, ci.Link), By: cmp.Or(own.By, ci.By)}
}

// originFromCIEnv follows these pages:
//
//	https://docs.github.com/en/actions/reference/variables-reference
//	https://docs.gitlab.com/ci/variables/predefined_variables/
//	https://learn.microsoft.com/azure/devops/pipelines/build/variables
//	https://buildkite.com/docs/pipelines/configure/environment-variables
//	https://www.jenkins.io/doc/book/pipeline/jenkinsfile/#using-environment-variables
//	https://plugins.jenkins.io/build-user-vars-plugin/
func originFromCIEnv(env func(string) string) (o lease.Origin) {
	switch {
	case env("GITHUB_ACTIONS") == "true":
		o.By = cmp.Or(env("GITHUB_TRIGGERING_ACTOR"), env("GITHUB_ACTOR")) // they differ in a re-run
		if server, repository, run := env("GITHUB_SERVER_URL"), env("GITHUB_REPOSITORY"), env("GITHUB_RUN_ID"); repository != "" && run != "" {
			o.Link = server + "/" + repository + "/actions/runs/" + run
		}
	case env("GITLAB_CI") == "true":
		o.Link, o.By = env("CI_JOB_URL"), env("GITLAB_USER_LOGIN")
	case strings.EqualFold(env("TF_BUILD"), "true"):
		o.By = env("BUILD_REQUESTEDFOR")
		if server, project, build := env("SYSTEM_COLLECTIONURI"), env("SYSTEM_TEAMPROJECTID"), env("BUILD_BUILDID"); project != "" && build != "" {
			o.Link = strings.TrimSuffix(server, "/") + "/" + project + "/_build/results?buildId=" + build
		}
	case env("BUILDKITE") == "true":
		o.Link, o.By = env("BUILDKITE_BUILD_URL"), env("BUILDKITE_BUILD_CREATOR")
		if job := env("BUILDKITE_JOB_ID"); job != "" {
			o.Link += "#" + job
		}
	case env("JENKINS_URL") != "":
		o.Link, o.By = env("BUILD_URL"), cmp.Or(env("BUILD_USER_ID"), env("CHANGE_AUTHOR"))
	}
	return o
}

// withOrigin appends the origin of a holder to a text about it.
func withOrigin(text string, o lease.Origin) string {
	if o == (lease.Origin{}) {
		return text
	}
	return text + "; " + o.String()
}
