package via

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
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
}

func startSSH(destination string, stderr io.Writer) (*sshClient, error) {
	path, err := exec.LookPath("ssh")
	if err != nil {
		return nil, fmt.Errorf("--via needs the client of OpenSSH; install it: %w", err)
	}
	args := append([]string{path}, sshOptions...)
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
	return &sshClient{destination: destination, process: process, input: input, output: bufio.NewReader(output)}, nil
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

// describeFailure ends ssh, and says why no server has greeted. ssh has printed its own error.
func (c *sshClient) describeFailure() string {
	c.close()
	if code := c.process.ProcessState.ExitCode(); code == sshFailed || code < 0 {
		return fmt.Sprintf("ssh cannot connect to %s; the command was not started. Check the host, the user and the key", c.destination)
	}
	return fmt.Sprintf("`forgeyard %s` does not run on %s; the command was not started. "+
		"Install forgeyard 0.8 or later there, and check that the user has a login shell", ServeCommand, c.destination)
}

// close returns when ssh has ended. Only the first call does anything.
func (c *sshClient) close() {
	if c.process.ProcessState != nil {
		return
	}
	c.input.Close()
	timeout := time.AfterFunc(sshExitTimeout, func() { _ = c.process.Process.Signal(os.Kill) }) // it may have ended
	defer timeout.Stop()
	_ = c.process.Wait() // its exit code says nothing of the job
}
