// Gitlabrunner stands in for GitLab's server and its runner. It runs the job "deploy" of the .gitlab-ci.yml in
// its working directory, and prints the job's log. Like the real runner, it outlives the job. Build it under the
// name gitlab-runner, because the component looks for a process with that name.
//
// A signal ends the job in one of GitLab's ways:
//
//	SIGUSR1  a cancel: the script is stopped, and after_script runs
//	SIGUSR2  the server drops the job, as after a forced cancel: no after_script runs
//	SIGQUIT  a graceful stop: the job runs to its end, and then the runner exits
//	SIGTERM  a stop: the job is dropped, and the runner waits for it for up to 30 s. SIGINT does the same
//	SIGKILL  the job goes on. That of a shell executor has lost the reader of its log
//
// The timeout of a job has the effect of SIGUSR2.
//
// It follows gitlab-runner 19.4: common/build.go for the stages, shells/bash.go for the script and for su,
// shells/abstract.go for the echo of each command, executors/shell and helpers/process for the shell executor,
// executors/docker for containers, and executors/kubernetes for pods. The last one was not compared with a real
// cluster. Inputs follow lib/gitlab/ci/config/interpolation of the server.
//
// Not imitated: the checkout, caches, artifacts, the delay before a runner learns of a cancel, and the
// network and files of a container.
//
// The suite of the runners is its test:
//
//	make e2e PKG=./e2e/suites/runners
package main
