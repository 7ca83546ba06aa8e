package apiserver_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

func decode(body []byte, into proto.Message) error {
	return (&apiserver.JSON{}).NewDecoder(bytes.NewReader(body)).Decode(into)
}

func TestABodyMeansTheSameHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	for way, body := range savedtest.Ways(t, "{\n  \"why\": \"Größe “5”\",\n  \"last\": \"90s\"\n}\n") {
		var decoded, unmarshaled pb.CreateReservationRequest
		require.NoError(t, decode(body, &decoded), way)
		require.NoError(t, apiserver.Unmarshal(body, &unmarshaled), way)
		require.Equal(t, "Größe “5”", decoded.GetWhy(), way)
		require.True(t, proto.Equal(&decoded, &unmarshaled), way)
	}
}

func TestABodyMayEndWithTheZeroByteOfAStringOfC(t *testing.T) {
	t.Parallel()
	var r pb.CreateReservationRequest
	require.NoError(t, decode([]byte("{\"why\": \"a\"}\n\x00\x00"), &r))
	require.Equal(t, "a", r.GetWhy())
	require.ErrorContains(t, decode([]byte("{}\x00{\x00}\x00"), &r), "zero byte")
}

func TestABodyTakesTimesDurationsAndNumbersAsTyped(t *testing.T) {
	t.Parallel()
	var r pb.CreateReservationRequest
	require.NoError(t, decode([]byte(`{"last": "1h30", "why": "1h30", "startsAt" : "24 Dec 2030 6pm +01:00" , "units": "1,000"}}`), &r))
	require.Equal(t, []any{90 * time.Minute, "1h30", time.Date(2030, 12, 24, 17, 0, 0, 0, time.UTC), int32(1000)},
		[]any{r.GetLast().AsDuration(), r.GetWhy(), r.GetStartsAt().AsTime(), r.GetUnits()})
	var release pb.ForceReleaseRequest
	require.NoError(t, decode([]byte(`{"epoch": "1·15"}`), &release))
	require.Equal(t, uint64(1<<40+15), release.GetEpoch())
}

// Whatever the day is, the ends of some of these ranges are in the wrong order if each is read alone.
func TestDecode_ReadsBothEndsOfARangeTogether(t *testing.T) {
	t.Parallel()
	for first := range time.Weekday(7) {
		last := (first + 4) % 7
		for _, form := range []string{`{"starts_at": "%s", "expires_at": "%s"}`, `{"expiresAt": "%[2]s", "startsAt": "%[1]s"}`} {
			var r pb.CreateReservationRequest
			require.NoError(t, decode(fmt.Appendf(nil, form, first, last), &r))
			require.Equal(t, 4*24*time.Hour, r.GetExpiresAt().AsTime().Sub(r.GetStartsAt().AsTime()), first)
		}
	}
	var r pb.CreateReservationRequest
	require.NoError(t, decode([]byte(`{"starts_at": "2090-12-24T22:00:00Z", "expires_at": "06:00"}`), &r))
	require.Equal(t, time.Date(2090, 12, 25, 6, 0, 0, 0, time.UTC), r.GetExpiresAt().AsTime())
}

func TestABodyThatIsNotUnderstoodIsToldWhy(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`{"last": 30}`:                    `last "30": must be a duration with a unit, such as 30s, 30m or 30h`,
		`{"starts_at": "03/04/2027"}`:     `starts_at "03/04/2027": can mean 3 April`,
		`{"last": "1h", "lats": "2h"}`:    `unknown field "lats": must be one of`,
		`{"last": "1h", "last": "2h"}`:    `duplicate field "last"`,
		"{\"why\": \"a\"},\n\"units\":2}": "line 2: more follows after the end of the JSON value",
		"{\n“why”: 1}":                    `line 2: found the quote “: JSON has only the quote "`,
		`'{"why": "a"}'`:                  "line 1: found the quote '",
		"{\"why\":\u00a0\"a\"}":           "line 1: found U+00A0",
		`{why:a}`:                         "if the shell has removed the quotes",
	} {
		require.ErrorContains(t, decode([]byte(body), &pb.CreateReservationRequest{}), want, body)
	}
}

func FuzzBody(f *testing.F) {
	f.Add([]byte(`{"last": "1h30", "starts_at": "friday 6pm", "units": "010"}`))
	f.Fuzz(func(_ *testing.T, body []byte) { _ = decode(body, &pb.CreateReservationRequest{}) })
}
