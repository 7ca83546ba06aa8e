// Package redact keeps hold keys out of the log of a CI job, and out of a status that an operator reads
// and may paste into a ticket. It follows these sources:
//
//	https://github.com/actions/runner, ScriptHandler.cs: commands count on standard error too
//	https://learn.microsoft.com/azure/devops/pipelines/scripts/logging-commands: task.setsecret
//	https://github.com/microsoft/azure-pipelines-tasks, BashV3/bash.ts: a task passes both streams on as its output
//	https://buildkite.com/docs/agent/cli/reference/redactor: "redactor add" reads standard input
//
// Guarantees: without --hold-keys a status has no key, neither by itself nor in a base URL
// (TestPrintStatus_ShowsKeysOnlyOnRequest). A command that masks a key is written only to a stream
// that the runner reads, so never into JSON that a script parses (TestASecretGoesOnlyToTheRunner).
//
// Not guaranteed: that a key is masked on GitLab CI or Jenkins, where a job cannot add a secret;
// in a job of GitHub or Azure that runs in a container, whose runner cannot be seen; or in a line that
// standard output brings to GitHub's runner first.
package redact
