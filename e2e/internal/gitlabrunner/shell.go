package main

import (
	"context"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// shellExecutor runs each stage in a login shell on the machine of the runner.
type shellExecutor struct {
	// user is empty for the user of the runner. Otherwise su starts the shell in a session of its own. A signal
	// then reaches only su, which kills the outer shell two seconds later, and the script goes on.
	user string
	// shell is bash or sh.
	shell string
}

// runStage returns when no process has the log open any more. Only the script sets the variables. The real runner
// sends SIGKILL ten minutes after SIGTERM, which no test waits for.
func (e shellExecutor) runStage(ctx context.Context, script string, _ []string) error {
	shell := exec.Command(e.shell, "-l")
	if e.user != "" {
		shell = exec.Command("su", "-s", "/bin/"+e.shell, e.user, "-c", e.shell+" -l")
	}
	logReader, logWriter, err := os.Pipe()
	if err != nil {
		return err
	}
	defer logReader.Close()
	shell.Stdin = strings.NewReader(script)
	shell.Stdout = logWriter
	shell.Stderr = logWriter
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	err = shell.Start()
	logWriter.Close()
	if err != nil {
		return err
	}

	stopWatching := context.AfterFunc(ctx, func() {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGTERM) // it may have ended
	})
	defer stopWatching()
	logClosed := make(chan struct{})
	go func() {
		defer close(logClosed)
		_, _ = io.Copy(os.Stdout, logReader) // a test sees a part that is missing
	}()
	err = shell.Wait()
	log.Print(shellExited)
	<-logClosed
	return err
}

func (shellExecutor) cleanUp() {}
