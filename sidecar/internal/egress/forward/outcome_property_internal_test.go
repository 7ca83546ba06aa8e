package forward

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// crossing is a step in which both sides send at once, so that the provider's message can arrive between two
// pieces of the job's. The other steps are those of TestConversation_HasGivenUp.
type crossing struct {
	sent     sent
	received received
}

// session draws the steps of one protocol, from its greeting to its goodbye.
type session func(*rand.Rand) []any

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// drawSize prefers the sizes at which the rules change.
func drawSize(random *rand.Rand) int {
	return pick(random, 6, tlsHiddenAlertBytes, 40, maxControlBytes, maxControlBytes+1, 300, 3000)
}

func drawSilence(random *rand.Rand) time.Duration {
	return pick(random, 0, 0, giveUpAfter, time.Minute)
}

// drawChatter returns requests of which most get a response.
func drawChatter(random *rand.Rand, drawMessage func(*rand.Rand) string) (steps []any) {
	for range random.IntN(4) {
		steps = append(steps, sent(drawMessage(random)), drawSilence(random))
		if random.IntN(4) > 0 {
			steps = append(steps, received(drawMessage(random)), drawSilence(random))
		}
	}
	return steps
}

func drawText(random *rand.Rand) string { return strings.Repeat("Q", drawSize(random)) }

func drawRecords(random *rand.Rand) string {
	return records([]int{drawSize(random), drawSize(random), drawSize(random)}[random.IntN(3):]...)
}

func drawTLSSession(random *rand.Rand) []any {
	alert := records(tlsHiddenAlertBytes)
	handshake := []any{sent(records(500)), received(records(90, 900)), sent(records(69))}
	goodbye := pick(random,
		[]any{sent(pick(random, "", records(22)) + alert), received(alert)},
		[]any{received(alert), sent(alert)},
	)
	return slices.Concat(handshake, drawChatter(random, drawRecords), goodbye)
}

func drawSSHSession(random *rand.Rand) []any {
	greetings := []any{crossing{sshGreeting + "client\r\n", sshGreeting + "server\r\n"}, sent(drawText(random)), received(drawText(random))}
	return slices.Concat(greetings, drawChatter(random, drawText), []any{sent(strings.Repeat("\x00", 96))})
}

func drawPostgresSession(random *rand.Rand) []any {
	const tlsRequest, terminate = "\x00\x00\x00\x08\x04\xd2\x16\x2f", "X\x00\x00\x00\x04"
	return pick(random,
		[]any{sent(postgresCancelRequest + "pid.key.")},
		append([]any{sent(tlsRequest), received("S")}, drawTLSSession(random)...),
		slices.Concat([]any{sent(tlsRequest), received("N")}, drawChatter(random, drawText), []any{sent(terminate)}),
	)
}

func drawHTTPSession(random *rand.Rand) (steps []any) {
	const upgrade, accepted = ">GET /exec HTTP/1.1\r\nUpgrade: websocket\r\n\r\n", "<HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n"
	for range 1 + random.IntN(3) {
		request := pick(random, getRequest, postRequest, getRequest+postRequest[1:], upgrade)
		response := pick(random, okResponse, accepted, chunkedHead+"2\r\nok\r\n0\r\n\r\n", chunkedHead)
		steps = append(steps, sent(request[1:]), drawSilence(random), received(response[1:]))
	}
	return steps
}

// playedProvider is the socket of the provider.
type playedProvider struct {
	io.Reader
	writeErr error
}

func (p *playedProvider) Write(b []byte) (int, error) {
	if p.writeErr != nil {
		return 0, p.writeErr
	}
	return len(b), nil
}

func (p *playedProvider) CloseWrite() error { return nil }

// playedConnection shows a connection the pieces of each message, as its copy loop would.
type playedConnection struct {
	*connection
	clock    *clocktest.Manual
	socket   *playedProvider
	observed observedProvider
	split    func(message string) []string

	isReading bool  // as the journal would have it at a cancel or a crash
	copyErr   error // nothing is sent after it
}

func newPlayedConnection(t *testing.T, split func(string) []string) *playedConnection {
	p := &playedConnection{clock: clocktest.New(time.Unix(0, 0)), socket: &playedProvider{}, split: split}
	p.clock.Advance(time.Second)
	p.connection = &connection{observer: newObserver(t.Context(), p.clock), guard: &egress.GuardedConn{}}
	p.observed = observedProvider{p.socket, p.observer, func() {}}
	return p
}

func (p *playedConnection) play(steps ...any) {
	for _, step := range steps {
		switch step := step.(type) {
		case sent:
			p.send(p.split(string(step)))
		case received:
			p.receive(p.split(string(step)))
		case crossing:
			pieces := p.split(string(step.sent))
			p.send(pieces[:len(pieces)/2])
			p.receive(p.split(string(step.received)))
			p.send(pieces[len(pieces)/2:])
		case time.Duration:
			p.clock.Advance(step)
		}
	}
}

func (p *playedConnection) send(pieces []string) {
	for _, piece := range pieces {
		p.isReading = p.observer.noteHTTPRequests([]byte(piece))
		if p.copyErr == nil {
			_, p.copyErr = p.observed.Write([]byte(piece))
			p.written += int64(len(piece))
		}
	}
}

func (p *playedConnection) receive(pieces []string) {
	for _, piece := range pieces {
		p.socket.Reader = strings.NewReader(piece)
		_, _ = p.observed.Read(make([]byte, len(piece))) // it has that much
	}
}

// closeByJob returns the error of the connection, if the provider then ends its half with err.
func (p *playedConnection) closeByJob(err error) error {
	if p.copyErr != nil {
		return p.copyErr
	}
	_ = p.observed.CloseWrite() // that of the played socket never fails
	return cmp.Or(err, p.observer.hangUpError())
}

// playedEnding plays the last step of a connection. It returns the error with which the connection ends.
type playedEnding func(p *playedConnection, last any) error

func listPlayedEndings() map[string]playedEnding {
	return map[string]playedEnding{
		"the job closes": func(p *playedConnection, last any) error {
			p.play(last)
			return p.closeByJob(nil)
		},
		"the job closes, and the provider resets": func(p *playedConnection, last any) error {
			p.play(last)
			return p.closeByJob(syscall.ECONNRESET)
		},
		"the job closes, and the provider does not": func(p *playedConnection, last any) error {
			p.play(last)
			p.lingered.Store(true)
			return p.closeByJob(io.ErrClosedPipe)
		},
		"the job closes before the last response": func(p *playedConnection, last any) error {
			err := p.closeByJob(nil)
			if response, ok := last.(received); ok {
				p.play(response)
			}
			return err
		},
		"the provider closes": func(p *playedConnection, last any) error {
			p.play(last)
			p.observer.noteProviderEnd()
			if p.observer.conversation.isAwaitingResponse() {
				return p.closeByJob(egress.ErrClosedWithoutResponse)
			}
			return p.closeByJob(nil)
		},
		"the provider resets": func(p *playedConnection, last any) error {
			p.play(last)
			return syscall.ECONNRESET
		},
		"the provider hangs up before the last message": func(p *playedConnection, last any) error {
			p.socket.writeErr = syscall.EPIPE
			p.play(last)
			return p.closeByJob(nil)
		},
		"the sidecar stops": func(p *playedConnection, last any) error {
			p.play(last)
			p.stopped.Store(true)
			return p.closeByJob(nil)
		},
	}
}

func keepWhole(message string) []string { return []string{message} }

// splitAtRandom makes pieces of up to maxSize bytes.
func splitAtRandom(random *rand.Rand, maxSize int) func(string) []string {
	return func(message string) (pieces []string) {
		for message != "" {
			n := 1 + random.IntN(min(maxSize, len(message)))
			pieces, message = append(pieces, message[:n]), message[n:]
		}
		return pieces
	}
}

func TestOutcome_DoesNotDependOnHowTCPSplitsTheBytes(t *testing.T) {
	t.Parallel()
	sessions := map[string]session{"HTTP": drawHTTPSession, "TLS": drawTLSSession, "ssh": drawSSHSession, "Postgres": drawPostgresSession}
	for protocol, drawSession := range sessions {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			states := map[effect.State]bool{}
			for seed := range uint64(150) {
				random := rand.New(rand.NewPCG(seed, 0))
				steps := drawSession(random)
				steps = steps[:pick(random, len(steps), 1+random.IntN(len(steps)))]
				split := splitAtRandom(random, pick(random, 1, 7, 100, 1500))
				for name, end := range listPlayedEndings() {
					whole, wasReading := playToEnd(t, steps, end, keepWhole)
					inPieces, isReading := playToEnd(t, steps, end, split)
					story := fmt.Sprintf("seed %d, %s", seed, name)
					require.Equal(t, whole, inPieces, story)
					require.Equal(t, wasReading, isReading, story)
					states[whole.State] = true
				}
			}
			require.Len(t, states, 2, "some connections succeed, and some are unknown")
		})
	}
}

func playToEnd(t *testing.T, steps []any, end playedEnding, split func(string) []string) (_ egress.Verdict, isReading bool) {
	if _, isCrossing := steps[len(steps)-1].(crossing); isCrossing { // an ending would depend on which side is first
		steps = append(slices.Clip(steps), time.Duration(0))
	}
	p := newPlayedConnection(t, split)
	p.play(steps[:len(steps)-1]...)
	err := end(p, steps[len(steps)-1])
	v := p.judgeConnection(err)
	v.Reason = "" // of two true reasons, it can name either
	return v, p.isReading
}
