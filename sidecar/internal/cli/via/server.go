package via

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// maxStops bounds what a job can make the server remember.
	maxStops = 100
	// uploadTimeout is how long the data of a command that has ended may take to reach the sidecar.
	uploadTimeout = 2 * time.Minute
	// closeTimeout is how long the server waits for the job to take the result.
	closeTimeout = 10 * time.Second
)

var errNoRequest = errors.New("no request was received; only `forgeyard run --via` can use this command")

// Server is the end of the connection beside the sidecar.
type Server struct {
	Request Request

	link    *link
	clock   clock.Clock
	changed chan struct{}
	stopped chan struct{}
	gone    chan struct{}

	mu    sync.Mutex
	state JobState
	// reportedEnd becomes the End of the state when the sidecar has the data of all connections.
	reportedEnd     *End
	finishedUploads int
}

// JobState is what the server knows of its job.
type JobState struct {
	// LastPing is the reading of the job's clock in its last ping, and LastPingAt is when that arrived.
	LastPing   time.Duration
	LastPingAt boottime.Instant
	IsReady    bool
	Stops      []ReceivedStop
	End        *End // nil until the job has reported it
	IsGone     bool // the connection has ended
}

// ReceivedStop is a Stop with the time of its arrival. The connections that it closes end after that.
type ReceivedStop struct {
	Stop
	At time.Time
}

// Accept greets a job, and returns when it has sent its request.
func Accept(in io.Reader, out io.WriteCloser, c clock.Clock) (*Server, error) {
	if _, err := io.WriteString(out, greeting); err != nil {
		return nil, fmt.Errorf("greet the job: %w", err)
	}
	session, err := yamux.Server(pipes{in, out}, newSessionConfig())
	if err != nil {
		return nil, err
	}
	control, err := session.Accept()
	if err != nil {
		return nil, errNoRequest
	}
	l := newLink(session, control)
	first := <-l.received
	if first.Request == nil {
		return nil, errNoRequest
	}
	s := &Server{
		Request: *first.Request,
		link:    l,
		clock:   c,
		changed: make(chan struct{}, 1),
		stopped: make(chan struct{}),
		gone:    make(chan struct{}),
	}
	go s.followJob()
	return s, nil
}

// followJob returns when the connection has ended. A job that may have a permit can be silent for as long as that lasts.
func (s *Server) followJob() {
	noteStop := sync.OnceFunc(func() { close(s.stopped) })
	defer noteStop()
	defer close(s.gone)
	defer s.changeState(func(state *JobState) { state.IsGone = true })
	silence := s.clock.NewTimer(silenceTimeout)
	defer silence.Stop()
	for {
		select {
		case m, isOpen := <-s.link.received:
			if !isOpen {
				return
			}
			silence.Reset(silenceTimeout)
			s.changeState(func(state *JobState) { s.applyMessage(state, m) })
			hasLeftUnstarted := m.End != nil && *m.End == End{}
			if m.Stop != nil || hasLeftUnstarted {
				noteStop()
			}
		case <-silence.C():
			if !s.State().IsReady {
				return
			}
		}
	}
}

func (s *Server) applyMessage(state *JobState, m message) {
	switch {
	case m.Ping != nil:
		state.LastPing = *m.Ping
		state.LastPingAt = s.clock.Boot()
		s.link.sendIfIdle(message{})
	case m.IsReady:
		state.IsReady = true
	case m.Stop != nil && len(state.Stops) < maxStops:
		state.Stops = append(state.Stops, ReceivedStop{Stop: *m.Stop, At: s.clock.Now()})
	case m.End != nil:
		s.reportedEnd = m.End
		s.publishEndIfUploaded(state)
		time.AfterFunc(uploadTimeout, func() { s.changeState(s.giveUpUploads) })
	}
}

func (s *Server) publishEndIfUploaded(state *JobState) {
	end := s.reportedEnd
	if end != nil && (end.WasKilled || s.finishedUploads >= end.Connections) {
		state.End = end
	}
}

func (s *Server) noteUpload(state *JobState) {
	if !s.link.session.IsClosed() { // else it may be cut short
		s.finishedUploads++
		s.publishEndIfUploaded(state)
	}
}

func (s *Server) giveUpUploads(state *JobState) {
	if state.End == nil {
		fmt.Fprintf(s, "forgeyard: the last data of the command has not reached the sidecar within %s, so the command counts as killed\n", uploadTimeout)
		s.reportedEnd.WasKilled = true
		state.End = s.reportedEnd
	}
}

func (s *Server) changeState(change func(*JobState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.state)
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// State returns the present state of the job.
func (s *Server) State() JobState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Changed returns a channel that has a value after a change of the state.
func (s *Server) Changed() <-chan struct{} { return s.changed }

// Stopped returns a channel that is closed at the first Stop, or when the job leaves or is gone.
func (s *Server) Stopped() <-chan struct{} { return s.stopped }

// Write prints text on the standard error of the job. It never blocks.
func (s *Server) Write(text []byte) (int, error) {
	s.link.send(message{Text: string(text)})
	return len(text), nil
}

// SendGrant also begins to forward the connections of the job. Call it once.
func (s *Server) SendGrant(g Grant) {
	go s.link.serveConnections(g.Addresses, func() { s.changeState(s.noteUpload) })
	s.link.send(message{Grant: &g})
}

// SendPermit lets the command start, or go on.
func (s *Server) SendPermit(p Permit) {
	state := s.State()
	// This reading lags by the delay of the ping. A long delay also slows the confirmations that the pacer measures.
	jobClock := state.LastPing + s.clock.Boot().Sub(state.LastPingAt)
	s.link.send(message{Permit: &p})
	s.link.pacer.setPermit(countPermit(p).timeLeft(jobClock))
}

// Finish sends the result, and waits until the job has it.
func (s *Server) Finish(r Result) {
	s.link.send(message{Result: &r})
	timeout := s.clock.NewTimer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-s.gone:
	case <-timeout.C():
	}
}
