package nodetest_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/codec"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// unsentFields are the fields that the wire drops on purpose, by a part of their path.
func unsentFields() map[string]string {
	return map[string]string{
		".Trace.":                          "the sidecar passes it on beside the command",
		".Ending.NoWait.":                  "it only tells the node when to send",
		".Ending.Crashed.":                 "only the journal reads it",
		".Ending.Killed.":                  "the node turns it into Interrupted",
		".Ending.Bypassed.":                "the node turns it into SentNoWrite",
		".Ending.RemoteEnded.":             "only the node waits for remote work",
		".Account.Quiescence.SentNoWrite.": "the node reports no interruption then",
		".Account.Quiescence.Partial.":     "a node with a partial journal gives no account",
		".Reclaim.LeaseRef.":               "a lost grant names itself",
		".Left.Refused.":                   "an effect with an unknown outcome was not refused",
		".Left.Observed.":                  "nobody has observed an unknown outcome",
		".Left.Declared.":                  "only the journal reads it",
		".Left.Stream.":                    "only the journal reads it",
		".Left.Incomplete.":                "only the journal reads it",
		".Left.Repeats.":                   "only the journal reads it",
		".Left.CopyOf.":                    "only the journal reads it",
		".Left.OnlyReads.":                 "only the journal reads it",
		".Left.IsSharedIntent.":            "only the journal reads it",
		".Left.SentNoWrite.":               "only the journal reads it",
		".Left.WriteLeftAt.":               "only the journal reads it",
		".Left.JudgedBy.":                  "only the journal reads it",
		".Left.Steps.":                     "only the journal reads it",
		".Left.Container.":                 "only the journal reads it",
		".Left.SavedProbe.":                "only the journal reads it",
		".Left.EngineSocket.":              "only the journal reads it",

		".Answer.Session.":     "only a registration has one, and that has its own message",
		".Answer.Reservation.": "only operators read it",
		".Answer.Taken.":       "only operators read it",
	}
}

// renamedFields have another name in the authority, by the end of their path.
func renamedFields() map[string]string {
	return map[string]string{
		".Command.ID.": "CommandID", ".Acquire.Request.": "ID", ".Cancel.Request.": "ID", ".ScopeRequest.Labels.": "Any",
		".More.Labels.": "Any",
	}
}

func TestCommand_KeepsEveryFieldOnTheWire(t *testing.T) {
	for field := range reflect.TypeFor[node.Command]().Fields() {
		isAction := field.Type.Kind() == reflect.Pointer || field.Name == "Close"
		if !isAction || !field.IsExported() {
			continue
		}
		t.Run(field.Name, func(t *testing.T) {
			requireFieldsArrive(t, func(f *filler) (any, any) {
				cmd := fillCommand(f, field.Name)
				return cmd, sendCommand(t, cmd)
			})
		})
	}
}

func TestCommand_KeepsEveryFieldOfTheJobOfACheck(t *testing.T) {
	requireFieldsArrive(t, func(f *filler) (any, any) {
		job := &node.Request{}
		for _, field := range []any{&job.ScopeRequest, &job.More, &job.Purpose, &job.Wait, &job.BasicOptions} {
			f.fillValue(reflect.ValueOf(field).Elem())
		}
		check := &node.AcquireCommand{LeaseRequests: []node.LeaseRequest{{Scope: job.Scope}}}
		check.CheckFor = job
		return *job, sendCommand(t, node.Command{Acquire: check})
	})
}

func TestCommand_KeepsTheSurvivorsOfAResult(t *testing.T) {
	requireFieldsArrive(t, func(f *filler) (any, any) {
		cmd := fillCommand(f, "Result")
		cmd.Result = &node.ResultCommand{LeaseRef: cmd.Result.LeaseRef, Survivors: "sleep (pid 7)"}
		return cmd, sendCommand(t, cmd)
	})
}

func TestCommand_KeepsThePlannedEndOfAResult(t *testing.T) {
	cmd := fillCommand(&filler{}, "Result")
	cmd.Result = &node.ResultCommand{LeaseRef: cmd.Result.LeaseRef, PlannedEndIn: new(time.Hour)}
	isPlannedEnd := func(l leaf) bool { return l.value == time.Hour.String() }
	require.True(t, slices.ContainsFunc(listLeaves(sendCommand(t, cmd)), isPlannedEnd))
}

func TestCommand_KeepsTheLeaseOfAPlainReclaim(t *testing.T) {
	cmd := fillCommand(&filler{}, "Reclaim")
	cmd.Reclaim.Lost = nil
	got := listLeaves(sendCommand(t, cmd))
	for _, sent := range listLeaves(cmd.Reclaim.LeaseRef) {
		require.True(t, slices.ContainsFunc(got, sent.arrivesAs), sent.path)
	}
}

func TestAnswer_KeepsEveryFieldOnTheWire(t *testing.T) {
	requireFieldsArrive(t, func(f *filler) (any, any) {
		var sent lease.Answer
		f.fillValue(reflect.ValueOf(&sent).Elem())
		encoded, err := proto.Marshal(wire.ToAnswer(sent, false, time.Time{}))
		require.NoError(t, err)
		got, err := codec.DecodeAnswer(encoded)
		require.NoError(t, err)
		return sent, got
	})
}

func TestDecodeCommand_RejectsMalformedBytes(t *testing.T) {
	for _, encoded := range [][]byte{nil, {0xff}} {
		_, err := inmemory.DecodeCommand(encoded)
		require.True(t, inmemory.Malformed(err), "%x: %v", encoded, err)
	}
}

// fillCommand fills every field of a command, but no other action than the named one.
func fillCommand(f *filler, action string) (cmd node.Command) {
	for field, v := range reflect.ValueOf(&cmd).Elem().Fields() {
		if field.Type.Kind() != reflect.Pointer || field.Name == action {
			f.fillValue(v)
		}
	}
	if cmd.Result != nil {
		cmd.Result.Survivors, cmd.Result.PlannedEndIn = "", nil // they belong to other commands
	}
	if cmd.Release != nil {
		cmd.Release.SentWrites.Known = true // an unknown count has no number
	}
	if cmd.Cleaned != nil {
		cmd.Cleaned.SentWrites.Known = true
	}
	cmd.Close = action == "Close"
	if !cmd.Close {
		cmd.NothingLeftIn = 0
	}
	return cmd
}

func sendCommand(t *testing.T, cmd node.Command) inmemory.Command {
	encoded, err := codec.EncodeCommand(cmd, "a")
	require.NoError(t, err)
	decoded, err := inmemory.DecodeCommand(encoded)
	require.NoError(t, err)
	return decoded
}

// requireFieldsArrive calls send once for each boolean, so that two of them cannot change places.
func requireFieldsArrive(t *testing.T, send func(*filler) (sent, got any)) {
	for trueBool := 1; ; trueBool++ {
		f := &filler{trueBool: trueBool}
		sent, got := send(f)
		arrived := listLeaves(got)
		for _, l := range listLeaves(sent) {
			if l.path == ".Command.Close." { // it arrives as the type of the action
				continue
			}
			hasArrived := slices.ContainsFunc(arrived, l.arrivesAs)
			if why := l.whyUnsent(); why == "" {
				require.True(t, hasArrived, "the wire drops %s: encode and decode it, or add it to unsentFields", l.path)
			} else {
				require.False(t, hasArrived, "%s arrives: remove it from unsentFields", l.path)
			}
		}
		if trueBool >= f.bools {
			return
		}
	}
}

func (l leaf) whyUnsent() string {
	for part, why := range unsentFields() {
		if strings.Contains(l.path, part) {
			return why
		}
	}
	return ""
}

// arrivesAs reports whether other has the name and the value of l.
func (l leaf) arrivesAs(other leaf) bool {
	name := l.name
	for end, renamed := range renamedFields() {
		if strings.HasSuffix(l.path, end) {
			name = renamed
		}
	}
	return other.name == name && other.value == l.value
}
