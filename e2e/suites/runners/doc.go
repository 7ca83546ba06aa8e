// Package runners runs the GitHub Action and the GitLab component of deploy/ against real programs:
// under act, under gitlab-ci-local, and under stand-ins that start and end jobs as the runners of GitHub and
// GitLab do. It also runs the steps that `forgeyard convert` prints under the first two, and jobs and the
// guides' recipes in containers, which are namespaces of `unshare`.
//
// The tests of the Action's fenced steps run as root and as an ordinary user, each with and without a user namespace.
//
// The hidden job of 0.9 is in testdata, because the copies that users have must work with today's programs.
//
// Two tables take the jobs of docs/ci.md, and let another job wait behind each. One ends the job in each way that a
// runner has. In the other, the job is healthy and must keep its lease. Both need root, and run all their rows at
// once for about two minutes.
//
// `deploy/clients ready` installs act, gitlab-ci-local and Node.js 20 and 24 into bin/runners.
package runners
