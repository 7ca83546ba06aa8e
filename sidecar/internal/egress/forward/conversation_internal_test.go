package forward

import (
	"encoding/binary"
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
	hello, welcome, alert := sent(records(500)), received(records(900)), records(tlsHiddenAlertBytes)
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
		"an upload":                   {steps: []any{request, time.Minute, request}, reset: true, stillOpen: true},
		"no response at all":          {steps: []any{sent("reboot"), time.Second}, closed: true, reset: true, stillOpen: true},
		"a timeout under TLS": {
			steps:  []any{hello, welcome, sent(records(300)), time.Second, sent(records(34) + alert), received(alert)},
			closed: true, reset: true, stillOpen: true,
		},
	} {
		var conversation conversation
		now := boottime.Instant(1)
		for _, step := range c.steps {
			switch step := step.(type) {
			case sent:
				conversation.noteSent([]byte(step), now)
			case received:
				conversation.noteReceived([]byte(step), false)
			case time.Duration:
				now = now.Add(step)
			}
		}
		conversation.noteSilenceUntil(now)
		require.Equal(t, c.closed, conversation.hasGivenUp(providerClosed), "%s, closed", name)
		require.Equal(t, c.reset, conversation.hasGivenUp(providerReset), "%s, reset", name)
		require.Equal(t, c.stillOpen, conversation.hasGivenUp(providerStillOpen), "%s, still open", name)
	}
}
