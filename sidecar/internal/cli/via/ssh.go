package via

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// sshExitTimeout is how long ssh may take to end by itself.
const sshExitTimeout = time.Second

// sshFailed is the exit code of ssh for an error of its own.
const sshFailed = 255

// sshOptions override those of the user's settings that would disturb the connection, or give the other side more
// than it needs. A shared connection could be filled by other traffic, or be closed by its owner.
var sshOptions = []string{"-T", "-a", "-x", "-o", "ControlPath=none", "-o", "RemoteCommand=none"}

// sshClient is the system's ssh, with `forgeyard via-serve` at its other end.
type sshClient struct {
	destination string
	process     *exec.Cmd
	input       io.WriteCloser
	output      *bufio.Reader
	// errors may be read only after close.
	errors    *sshErrors
	wasKilled atomic.Bool
}

func startSSH(destination string, mayRetry bool, printf func(string, ...any)) (*sshClient, error) {
	path, err := exec.LookPath("ssh")
	if err != nil {
		return nil, fmt.Errorf("--via needs the client of OpenSSH; install it: %w", err)
	}
	args := append([]string{path}, sshOptions...)
	if mayRetry {
		args = append(args, "-o", "LogLevel=ERROR") // QUIET would hide sshRefusals
	}
	stderr := &sshErrors{printf: printf}
	process := newUninterruptedCommand(append(args, "--", destination, "forgeyard", ServeCommand))
	process.Stderr = stderr
	process.WaitDelay = sshExitTimeout
	input, inputErr := process.StdinPipe()
	output, outputErr := process.StdoutPipe()
	if err = errors.Join(inputErr, outputErr); err == nil {
		err = process.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start ssh: %w", err)
	}
	return &sshClient{destination: destination, process: process, input: input, output: bufio.NewReader(output), errors: stderr}, nil
}

// connect blocks until the server has greeted, or ssh has ended.
func (c *sshClient) connect() (*link, error) {
	for line := ""; !strings.HasSuffix(line, greeting); {
		var err error
		if line, err = c.output.ReadString('\n'); err != nil {
			return nil, err
		}
	}
	session, err := yamux.Client(pipes{c.output, c.input}, newSessionConfig())
	if err != nil {
		return nil, err
	}
	control, err := session.Open()
	if err != nil {
		return nil, err
	}
	return newLink(session, control), nil
}

// sshFailure says why no server has greeted.
type sshFailure int

const (
	noConnection sshFailure = iota
	keyRefused
	noServer
)

// classifyFailure is for an ssh that has ended.
func (c *sshClient) classifyFailure() sshFailure {
	code := c.process.ProcessState.ExitCode()
	hasLoggedIn := code != sshFailed && code >= 0 && !c.wasKilled.Load()
	switch {
	case hasLoggedIn:
		return noServer
	case c.errors.hasRefusal():
		return keyRefused
	}
	return noConnection
}

// formatMessage leaves the details to ssh, which has printed its own error.
func (f sshFailure) formatMessage(destination string) string {
	const cannotConnect = "ssh cannot connect to %s; the command was not started. "
	switch f {
	case keyRefused:
		return fmt.Sprintf(cannotConnect+"The key or the host key was refused: check the user, the key and known_hosts", destination)
	case noConnection:
		return fmt.Sprintf(cannotConnect+"Check the host. If many jobs start together, raise MaxStartups of its sshd, or give them a longer --wait", destination)
	}
	return fmt.Sprintf("`forgeyard %s` does not run on %s; the command was not started. "+
		"Install forgeyard 0.9 or later there, and check that the user has a login shell", ServeCommand, destination)
}

// sshRefusals tell a refused key or host key from other errors, which have the same exit code (ssh(1), EXIT STATUS).
// OpenSSH does not translate them. See https://github.com/openssh/openssh-portable.
var sshRefusals = []string{
	": Permission denied (",            // sshconnect2.c
	"Host key verification failed.",    // sshconnect2.c
	"Too many authentication failures", // auth.c, printed by packet.c
}

// maxSSHErrors is how many of the last bytes of sshErrors are kept.
const maxSSHErrors = 4096

// sshErrors is the standard error of ssh. It is no file, so ssh gets a pipe of its own. OpenSSH makes its standard
// error non-blocking (channels.c), and a command that shared that file would lose output.
type sshErrors struct {
	printf func(format string, args ...any)
	tail   string
}

func (e *sshErrors) Write(text []byte) (int, error) {
	e.printf("%s", string(text))
	e.tail += string(text)
	e.tail = e.tail[max(len(e.tail)-maxSSHErrors, 0):]
	return len(text), nil
}

func (e *sshErrors) hasRefusal() bool {
	return slices.ContainsFunc(sshRefusals, func(text string) bool { return strings.Contains(e.tail, text) })
}

// close returns when ssh has ended. Only the first call does anything.
func (c *sshClient) close() {
	if c.process.ProcessState != nil {
		return
	}
	c.input.Close()
	timeout := time.AfterFunc(sshExitTimeout, func() {
		c.wasKilled.Store(true)
		_ = c.process.Process.Signal(os.Kill) // it may have ended
	})
	defer timeout.Stop()
	_ = c.process.Wait() // its exit code says nothing of the job
}
