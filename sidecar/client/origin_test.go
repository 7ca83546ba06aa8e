package client_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func TestTheOriginIsReadFromTheEnvironmentOfAJob(t *testing.T) {
	t.Parallel()
	const (
		github = "GITHUB_ACTIONS=true GITHUB_SERVER_URL=https://github.example.com GITHUB_REPOSITORY=acme/shop GITHUB_ACTOR=dev-1 "
		gitlab = "GITLAB_CI=true GITLAB_USER_LOGIN=dev-1 CI_JOB_URL=https://gitlab.example.com/acme/shop/-/jobs/7 "
	)
	for environ, want := range map[string]lease.Origin{
		"": {},
		"BUILD_URL=https://example.com/1 GITHUB_ACTOR=dev-1": {},
		github + "GITHUB_RUN_ID=7":                           {Link: "https://github.example.com/acme/shop/actions/runs/7", By: "dev-1"},
		github + "GITHUB_TRIGGERING_ACTOR=dev-2":             {By: "dev-2"},
		gitlab:                                               {Link: "https://gitlab.example.com/acme/shop/-/jobs/7", By: "dev-1"},
		gitlab + "CI_JOB_URL=https://ci:s3cret@example.com/": {By: "dev-1"},
		gitlab + "FORGEYARD_BY=team-a FORGEYARD_LINK=none":   {Link: "https://gitlab.example.com/acme/shop/-/jobs/7", By: "team-a"},
		"BUILDKITE=true BUILDKITE_BUILD_URL=https://buildkite.example.com/acme/shop/builds/7 BUILDKITE_JOB_ID=e44f BUILDKITE_BUILD_CREATOR=dev-1": {
			Link: "https://buildkite.example.com/acme/shop/builds/7#e44f", By: "dev-1",
		},
		"TF_BUILD=True SYSTEM_COLLECTIONURI=https://azure.example.com/acme/ SYSTEM_TEAMPROJECTID=8f1c BUILD_BUILDID=7 BUILD_REQUESTEDFOR=dev-1": {
			Link: "https://azure.example.com/acme/8f1c/_build/results?buildId=7", By: "dev-1",
		},
		"BUILDKITE=true BUILDKITE_JOB_ID=e44f BUILDKITE_BUILD_CREATOR=\x1b[2J":                        {},
		"JENKINS_URL=http://ci/ BUILD_URL=http://ci/job/a/7/ BUILD_USER_ID=dev-1 CHANGE_AUTHOR=dev-2": {Link: "http://ci/job/a/7/", By: "dev-1"},
		"JENKINS_URL=http://ci/ CHANGE_AUTHOR=dev-2":                                                  {By: "dev-2"},
	} {
		values := map[string]string{}
		for pair := range strings.FieldsSeq(environ) {
			name, value, _ := strings.Cut(pair, "=")
			values[name] = value
		}
		require.Equal(t, want, client.OriginOfJob(func(name string) string { return values[name] }), "%q", environ)
	}
}
