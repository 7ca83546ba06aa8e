package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// shell is a bash that runs the operations of a turn, so that they do not include the start of a job.
type shell struct {
	cmd    *exec.Cmd
	pid    int // of bash itself, also below a wrapper
	input  io.WriteCloser
	output *bufio.Reader
	log    string // file with its standard error
}

// startShell starts bash as the last argument of a wrapper, which may be empty. It ends with ctx.
func startShell(ctx context.Context, dir string, wrapper []string) (*shell, error) {
	log, err := os.CreateTemp(dir, "shell-*.log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	line := append(wrapper, "bash")
	s := &shell{cmd: exec.CommandContext(ctx, line[0], line[1:]...), log: log.Name()}
	s.cmd.Stderr = log
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	s.cmd.Cancel = func() error { return syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) }
	s.input, err = s.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := s.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	s.output = bufio.NewReader(output)
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	s.pid, err = s.readNumber("echo $$")
	return s, err
}

// run returns when a command has ended. It fails unless the exit code is 0.
func (s *shell) run(command string) error {
	code, err := s.readNumber("{ " + command + "; } </dev/null >&2; echo $?")
	if err == nil && code != 0 {
		return s.withLog(fmt.Errorf("%s: exit code %d", command, code))
	}
	return err
}

// readNumber runs a command that prints one number.
func (s *shell) readNumber(command string) (int, error) {
	if _, err := fmt.Fprintln(s.input, command); err != nil {
		return 0, s.withLog(err)
	}
	line, err := s.output.ReadString('\n')
	if err != nil {
		return 0, s.withLog(err)
	}
	return strconv.Atoi(strings.TrimSpace(line))
}

func (s *shell) close() error {
	if err := errors.Join(s.input.Close(), s.cmd.Wait()); err != nil {
		return s.withLog(err)
	}
	return nil
}

func (s *shell) withLog(err error) error {
	text, _ := os.ReadFile(s.log) // it only adds to an error
	return fmt.Errorf("%s: %w\n%s", s.cmd, err, text)
}
