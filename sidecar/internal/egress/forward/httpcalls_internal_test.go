package forward

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	getRequest  = ">GET /health HTTP/1.1\r\nHost: a\r\n\r\n"
	postRequest = ">POST /deploy HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nv41"
	okResponse  = "<HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	chunkedHead = "<HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
)

// judgeMessages takes messages that begin with > if the job sends them, and with < if the provider does.
func judgeMessages(messages []string, nextPiece func(left int) int) string {
	var calls httpCalls
	for _, message := range messages {
		note := calls.noteReceived
		if message[0] == '>' {
			note = calls.noteSent
		}
		for data := []byte(message[1:]); len(data) > 0; {
			n := nextPiece(len(data))
			note(data[:n])
			data = data[n:]
		}
	}
	switch {
	case calls.hasOnlyReadsLeft():
		return "done"
	case calls.findUnansweredWrite() != "":
		return "unanswered"
	}
	return "not seen"
}

func TestHTTPCalls_HaveOneOutcomeHoweverTCPSplitsThem(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		messages []string
		want     string
	}{
		"a read without a response":    {[]string{getRequest}, "done"},
		"a part of a download":         {[]string{getRequest, "<HTTP/1.1 200 OK\r\nContent-Length: 900\r\n\r\nPK"}, "done"},
		"a read after a write":         {[]string{postRequest, okResponse, getRequest}, "done"},
		"a write after a read":         {[]string{getRequest, okResponse, postRequest}, "unanswered"},
		"a write behind a read":        {[]string{getRequest + postRequest[1:], okResponse}, "unanswered"},
		"a write after HEAD":           {[]string{">HEAD / HTTP/1.1\r\n\r\n", strings.TrimSuffix(okResponse, "ok"), postRequest, okResponse}, "done"},
		"an interim response":          {[]string{postRequest, "<HTTP/1.1 100 Continue\r\n\r\n"}, "unanswered"},
		"a whole chunked response":     {[]string{postRequest, chunkedHead + "2;x\r\nok\r\n0\r\nA: b\r\n\r\n"}, "done"},
		"a response that goes on":      {[]string{postRequest, chunkedHead + "2\r\nok\r\n"}, "not seen"},
		"a chunked write":              {[]string{">PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nv41\r\n0\r\n\r\n", okResponse}, "done"},
		"a poll after 202":             {[]string{postRequest, "<HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n", getRequest}, "not seen"},
		"a response before the body":   {[]string{strings.TrimSuffix(postRequest, "v41"), okResponse}, "not seen"},
		"an upgrade":                   {[]string{">GET /exec HTTP/1.1\r\nUpgrade: websocket\r\n\r\n"}, "not seen"},
		"an upgrade of a write":        {[]string{">POST /a HTTP/1.1\r\nUpgrade: h2c\r\n\r\n"}, "unanswered"},
		"a declined upgrade":           {[]string{">POST /a HTTP/1.1\r\nUpgrade: h2c\r\n\r\n", okResponse}, "done"},
		"an accepted upgrade":          {[]string{">POST /a HTTP/1.1\r\nUpgrade: tcp\r\n\r\n", "<HTTP/1.1 101 OK\r\n\r\n", getRequest}, "not seen"},
		"an empty line after a write":  {[]string{postRequest + "\r\n"}, "unanswered"},
		"other data after a write":     {[]string{postRequest + "bye"}, "unanswered"},
		"a write with a bad path":      {[]string{">POST /100% HTTP/1.1\r\n\r\n"}, "unanswered"},
		"a response to a bad path":     {[]string{">POST /100% HTTP/1.1\r\n\r\n", okResponse}, "not seen"},
		"an overridden method":         {[]string{">GET / HTTP/1.1\r\nX-HTTP-Method-Override: DELETE\r\n\r\n"}, "unanswered"},
		"a part of a head":             {[]string{getRequest, okResponse, ">POST /dep"}, "not seen"},
		"commands of Redis":            {[]string{">GET release\r\nSET release v41\r\n\r\n"}, "not seen"},
		"HTTP/2":                       {[]string{">PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"}, "not seen"},
		"a provider that speaks first": {[]string{"<SSH-2.0-OpenSSH\r\n", getRequest}, "not seen"},
		"a head that is too long":      {[]string{">GET / HTTP/1.1\r\nA: " + strings.Repeat("a", maxHeadBytes) + "\r\n\r\n"}, "not seen"},
	} {
		require.Equal(t, c.want, judgeMessages(c.messages, func(left int) int { return left }), name)
		require.Equal(t, c.want, judgeMessages(c.messages, func(int) int { return 1 }), "%s, byte by byte", name)
		for seed := range uint64(50) {
			random := rand.New(rand.NewPCG(seed, 0))
			require.Equal(t, c.want, judgeMessages(c.messages, func(left int) int { return 1 + random.IntN(left) }), "%s, seed %d", name, seed)
		}
	}
}

func FuzzHTTPCalls(f *testing.F) {
	f.Add(postRequest[1:], chunkedHead[1:]+"2\r\nok\r\n0\r\n\r\n", getRequest[1:])
	f.Fuzz(func(t *testing.T, first, response, second string) {
		messages := []string{">" + first, "<" + response, ">" + second}
		require.Equal(t, judgeMessages(messages, func(left int) int { return left }), judgeMessages(messages, func(int) int { return 1 }))
	})
}

func TestHTTPCalls_BesideRoutesFindAWriteAndTrustNoRead(t *testing.T) {
	t.Parallel()
	calls := httpCalls{mayHaveRoutes: true}
	calls.noteSent([]byte(getRequest[1:]))
	require.False(t, calls.hasOnlyReadsLeft())
	require.Empty(t, calls.findUnansweredWrite())
	calls.noteSent([]byte(postRequest[1:]))
	require.Equal(t, "POST", calls.findUnansweredWrite())
}
