package via

import (
	"bufio"
	"encoding/json"
	"io"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// ServeCommand is the command of forgeyard that ssh starts beside the sidecar.
const ServeCommand = "via-serve"

// greeting is the first line of the server. It follows whatever a login script has printed.
const greeting = "forgeyard-via 1\n"

// silenceTimeout ends a connection that brings nothing, while no permit limits the wait.
const silenceTimeout = time.Minute

const (
	maxMessageSize    = 1 << 20
	maxQueuedMessages = 256
)

// message is one line of JSON on the first stream. It has at most one field. The server responds to a ping with an
// empty one.
type message struct {
	// From the job.
	Request *Request       `json:"request,omitempty"`
	Ping    *time.Duration `json:"ping,omitempty"`  // a reading of the job's clock
	IsReady bool           `json:"ready,omitempty"` // it has the grant, and waits for a permit
	Stop    *Stop          `json:"stop,omitempty"`
	End     *End           `json:"end,omitempty"`

	// From the server.
	Text   string  `json:"text,omitempty"` // for the standard error of the job
	Grant  *Grant  `json:"grant,omitempty"`
	Permit *Permit `json:"permit,omitempty"`
	Result *Result `json:"result,omitempty"`
}

// Request is the first message of a job.
type Request struct {
	Flags   []Flag `json:"flags"`
	Command string `json:"command"` // only its name, for operators
	// OuterLineage is that of the job's environment.
	OuterLineage string `json:"outer_lineage,omitempty"`
}

// Grant says that the scopes are held.
type Grant struct {
	Variables map[string]string `json:"variables"`
	// Addresses has the variables whose value is a base URL or a TCP address of the sidecar.
	Addresses map[string]string `json:"addresses"`
	// Secrets are parts of those values that the log of a job should hide.
	Secrets []string `json:"secrets"`
	// JobKind chooses the rules for leftovers.
	JobKind leftover.JobKind `json:"job_kind,omitempty"`
}

// Permit lets the command run. It replaces the permit before it, also if it is shorter.
type Permit struct {
	Ping      time.Duration `json:"ping"` // from which the other two count
	TermAfter time.Duration `json:"term_after"`
	KillAfter time.Duration `json:"kill_after"`
	// IsRevoked asks for TERM at once. The server has told the user why.
	IsRevoked bool `json:"revoked,omitempty"`
}

// Stop says that processes of the command were told to end.
type Stop struct {
	// IsAfterFailure is true for processes that a failed command has left behind.
	IsAfterFailure bool `json:"after_failure,omitempty"`
}

// End says that no process of the command is left, and that none will start. The zero value is that of a job which
// leaves before its start.
type End struct {
	WasStarted bool `json:"started"`
	// StartError says why the command could not start. It is empty if it was not meant to.
	StartError string `json:"start_error,omitempty"`
	// Code is the exit code as a POSIX shell would have it.
	Code int `json:"code"`
	// IsOutputRead is true if Code is that of SIGPIPE, and the output of the job still had its reader.
	IsOutputRead bool `json:"output_read,omitempty"`
	// WasTerminated is true if the command got TERM because of its permit.
	WasTerminated bool `json:"terminated,omitempty"`
	WasKilled     bool `json:"killed,omitempty"`
	// HasExpired is true if it was killed because of its permit.
	HasExpired bool `json:"expired,omitempty"`
	// Connections counts all that the command has made. Their last data can arrive after this message.
	Connections int `json:"connections,omitempty"`
}

// Result is the last message of the server.
type Result struct {
	Code int    `json:"code"`
	Text string `json:"text,omitempty"` // the last line for the user
	// UnfencedScopes had a lock, but no fence.
	UnfencedScopes []string `json:"unfenced,omitempty"`
}

// link is one end of the connection.
type link struct {
	session *yamux.Session
	// received is closed when the connection ends.
	received chan message
	queue    chan message
	pacer    pacer
}

// pipes joins the two streams of ssh.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// newSessionConfig has no timeouts that matter, because only the permits decide how long silence may last.
func newSessionConfig() *yamux.Config {
	cfg := yamux.DefaultConfig()
	cfg.MaxStreamWindowSize = maxStreamWindow
	cfg.EnableKeepAlive = false
	cfg.ConnectionWriteTimeout = time.Hour
	cfg.StreamOpenTimeout = 0
	cfg.StreamCloseTimeout = 0
	cfg.LogOutput = io.Discard
	return cfg
}

func newLink(session *yamux.Session, control io.ReadWriter) *link {
	l := &link{session: session, received: make(chan message), queue: make(chan message, maxQueuedMessages)}
	go l.readMessages(control)
	go l.writeMessages(control)
	return l
}

func (l *link) readMessages(control io.Reader) {
	defer close(l.received)
	lines := bufio.NewScanner(control)
	lines.Buffer(nil, maxMessageSize)
	for lines.Scan() {
		var m message
		if json.Unmarshal(lines.Bytes(), &m) != nil {
			return
		}
		l.received <- m
	}
}

func (l *link) writeMessages(control io.Writer) {
	encoder := json.NewEncoder(control)
	for {
		select {
		case m := <-l.queue:
			_ = encoder.Encode(m) // readMessages reports a broken stream
		case <-l.session.CloseChan():
			return
		}
	}
}

// send never blocks, because its callers have deadlines to keep. It ends a connection that is too far behind.
func (l *link) send(m message) {
	select {
	case l.queue <- m:
	default:
		go l.session.Close()
	}
}

// sendIfIdle is send for a message that only shows that this side lives.
func (l *link) sendIfIdle(m message) {
	if len(l.queue) == 0 {
		l.send(m)
	}
}
