// Package joblog writes the marks that GitHub Actions and GitLab CI read from the log of a job: groups
// of lines, failures and secrets. It follows these sources:
//
//	https://github.com/actions/runner, ActionCommand.cs: the form of a command, and its escapes
//	https://github.com/actions/runner, ScriptHandler.cs: commands count on standard error too
//	https://docs.gitlab.com/ci/jobs/job_logs/: "Create custom collapsible sections"
//
// Guarantees: it writes to standard error only, and nothing outside of these two systems or with
// FORGEYARD_JOB_LOG=plain (TestOnlyTwoSystemsGetMarks). A text cannot end its line or give a command
// (TestATextGivesNoCommand). A secret is written only into a pipe that GitHub's runner reads
// (TestASecretGoesOnlyToTheRunner).
//
// Not guaranteed: that a secret is masked in a job that runs in a container, whose runner cannot be
// seen, or in a line that standard output brings to the runner first.
package joblog
