//go:build !linux

package redact

import "io"

// The runner of a job can be seen only in /proc.

func (Process) isReadByGitHubRunner(io.Writer) bool { return false }
func (Process) isReadByAzureTask(io.Writer) bool    { return false }
