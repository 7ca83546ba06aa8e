// Package joblog writes the marks that GitHub Actions and GitLab CI read from the log of a job: groups
// of lines and failures. Package redact masks secrets. It follows these sources:
//
//	https://github.com/actions/runner, ActionCommand.cs: the form of a command, and its escapes
//	https://github.com/actions/runner, ScriptHandler.cs: commands count on standard error too
//	https://docs.gitlab.com/ci/jobs/job_logs/: "Create custom collapsible sections"
//
// It also prints the line of a job that had no fence.
//
// Guarantees: it writes to standard error only, and no mark outside of these two systems or with
// FORGEYARD_JOB_LOG=plain (TestOnlyTwoSystemsGetMarks). A text cannot end its line or give a command
// (TestATextGivesNoCommand).
package joblog
