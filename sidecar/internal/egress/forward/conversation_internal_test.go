package forward

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// The steps of a conversation. A time.Duration is a silence.
type (
	sent     string
	received string
)

// records returns TLS records with these sizes.
func records(sizes ...int) string {
	var out []byte
	for _, size := range sizes {
		out = binary.BigEndian.AppendUint16(append(out, tlsApplicationData, 3, 3), uint16(size))
		out = append(out, make([]byte, size)...)
	}
	return string(out)
}

func TestConversation_HasGivenUp(t *testing.T) {
	t.Parallel()
	request := sent(strings.Repeat("x", 200))
	hello := sent(records(500))
	welcome := received(records(900))
	alert := records(tlsHiddenAlertBytes)
	for name, c := range map[string]struct {
		steps                    []any
		closed, reset, stillOpen bool
	}{
		"a response came last":        {steps: []any{request, time.Minute, received("ok"), time.Minute}},
		"a goodbye":                   {steps: []any{request, received("ok"), time.Minute, sent("QUIT")}},
		"the goodbye of Postgres":     {steps: []any{hello, welcome, sent(records(22)), received(alert), sent(alert)}},
		"a short last response":       {steps: []any{hello, welcome, sent(records(300)), time.Minute, received(records(30)), sent(alert)}},
		"the end of ssh":              {steps: []any{sent("SSH-2.0-x\r\n"), received("SSH-2.0-y\r\n"), request}},
		"acknowledgements, then idle": {steps: []any{hello, welcome, sent(records(30, 30, 30, 30)), time.Minute}, stillOpen: true},
		"a short statement that runs": {steps: []any{request, received("ok"), sent("COMMIT"), time.Second}, stillOpen: true},
		"a request in short pieces":   {steps: []any{request, received("ok"), request[:70], request[:70], time.Second}, closed: true, reset: true, stillOpen: true},
		"TLS after a plain request":   {steps: []any{sent("STARTTLS"), received("S"), hello, welcome, sent(records(30, 30, 30, 30))}},
		"an upload":                   {steps: []any{request, time.Minute, request}, reset: true, stillOpen: true},
		"no response at all":          {steps: []any{sent("reboot"), time.Second}, closed: true, reset: true, stillOpen: true},
		"a timeout under TLS": {
			steps:  []any{hello, welcome, sent(records(300)), time.Second, sent(records(34) + alert), received(alert)},
			closed: true, reset: true, stillOpen: true,
		},
	} {
		conversation := playUntilCallerCloses(t, c.steps)
		require.Equal(t, c.closed, conversation.hasGivenUp(providerClosed), "%s, closed", name)
		require.Equal(t, c.reset, conversation.hasGivenUp(providerReset), "%s, reset", name)
		require.Equal(t, c.stillOpen, conversation.hasGivenUp(providerStillOpen), "%s, still open", name)
	}
}

func playUntilCallerCloses(t *testing.T, steps []any) conversation {
	p := newPlayedConnection(t, keepWhole)
	p.play(steps...)
	require.NoError(t, p.closeByJob(nil))
	return p.observer.conversation
}

func TestConversation_TakesALateAlertOfTLSForNoResponse(t *testing.T) {
	t.Parallel()
	hello := sent(records(500))
	welcome := received(records(900))
	request := sent(records(300))
	alert := received(records(tlsHiddenAlertBytes))
	for name, c := range map[string]struct {
		steps     []any
		isDropped bool
	}{
		"a timeout of the server":      {[]any{hello, welcome, request, time.Second, alert}, true},
		"a rejected certificate":       {[]any{hello, welcome, request, alert}, false},
		"a rejected hello":             {[]any{hello, time.Second, alert}, false},
		"an idle timeout":              {[]any{hello, welcome, request, welcome, sent(records(30)), time.Minute, alert}, false},
		"a short response":             {[]any{hello, welcome, request, time.Second, received(records(30)) + alert}, false},
		"a response that begins alike": {[]any{hello, welcome, request, time.Second, alert, welcome}, false},
	} {
		require.Equal(t, c.isDropped, playUntilCallerCloses(t, c.steps).isDropped, name)
	}
}

// FuzzConversation plays two rounds of messages, once whole and once in pieces.
func FuzzConversation(f *testing.F) {
	long, alert := strings.Repeat("x", 200), records(tlsHiddenAlertBytes)
	f.Add("hello", "welcome", long, "", uint8(1), false)
	f.Add(records(500), records(900), records(300, 34)+alert, alert, uint8(3), false)
	f.Add("SSH-2.0-x\r\n", "SSH-2.0-y\r\n", long, "ok", uint8(2), true)
	f.Add(postgresCancelRequest+"12345678", "", "", "", uint8(5), true)
	f.Fuzz(func(t *testing.T, first, response, second, last string, size uint8, hasCallerClosed bool) {
		play := func(size int) (states [][]bool) {
			var c conversation
			now := boottime.Instant(1)
			for i, message := range []string{first, response, second, last} {
				for piece := range slices.Chunk([]byte(message), size) {
					if i%2 == 0 {
						c.noteSent(piece, now)
					} else {
						c.noteReceived(piece, hasCallerClosed && i == 3, now)
					}
				}
				states = append(states, []bool{c.isSSH, c.hasSSHSession, c.isOneWay, c.hasResponse, c.hasRequest, c.hasWaited, c.isDropped, c.isAwaitingResponse()})
				now = now.Add(time.Second)
			}
			return states
		}
		require.Equal(t, play(math.MaxInt32), play(int(size)+1))
	})
}
