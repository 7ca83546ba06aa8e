// Package standin prepares the stand-ins for the runners of GitHub and GitLab, for a test in a folder of e2e/suites.
// They are suites/runners/testdata/worker.mjs and internal/gitlabrunner.
package standin
