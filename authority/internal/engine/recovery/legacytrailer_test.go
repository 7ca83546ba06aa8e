package recovery

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// isLaterField reports whether detachLaterFields takes the field with this path out of a check-in.
func isLaterField(path string) bool {
	isOfEffect := strings.HasSuffix(path, ".effect.unknown_cause") || strings.Contains(path, ".effect.probe_plan.")
	isOfWaiter := strings.HasPrefix(path, "Commits.Changes.Waiters.options.") || path == "Commits.Changes.Waiters.devices.selector"
	isSingle := slices.Contains([]string{
		"Commits.Changes.Scopes.unchecked_end",
		"Commits.Changes.Scopes.ordinal_epoch",
		"Commits.Changes.Scopes.started.ordinal",
		"Commits.Changes.Scopes.started.epoch",
		"Commits.Changes.Waiters.one_job",
		"Commits.Changes.Waiters.operation",
		"Commits.Changes.Waiters.held_devices",
	}, path)
	isOfPasses := strings.HasPrefix(path, "Commits.Changes.Waiters.passes.")
	return isOfEffect || isOfWaiter || isOfPasses || isSingle
}

// splitCheckIn returns the check-in of l, and the values of its trailer. It checks that they give l again.
func splitCheckIn(t *testing.T, l Lost) (checkInText string, values []string) {
	detached, trailer := l.detachTrailer()
	text, err := json.Marshal(checkIn{Lost: detached})
	require.NoError(t, err)
	in, err := decodeCheckIn(string(text) + string(trailer))
	require.NoError(t, err)
	require.Equal(t, l, in.Lost)
	for d := json.NewDecoder(strings.NewReader(string(trailer))); d.More(); {
		var value json.RawMessage
		require.NoError(t, d.Decode(&value))
		values = append(values, string(value))
	}
	return string(text), values
}

func TestCheckIn_HasOptionsInItsTrailer(t *testing.T) {
	t.Parallel()
	waiters := []waitqueue.Waiter{{ID: "W1"}, {ID: "W2", Options: lease.RequestOptions{Unknown: "c03e01"}}}
	text, trailer := splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Waiters: waiters}}}})
	require.NotContains(t, text, "options")
	require.Equal(t, []string{"[]", "[]", `{"options":{"W2":{"unknown":"c03e01"}}}`}, trailer)

	_, trailer = splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Waiters: waiters[:1]}}}})
	require.Empty(t, trailer)
}

func TestCheckIn_HasSelectorsInItsTrailer(t *testing.T) {
	t.Parallel()
	asks := []waitqueue.DeviceRequest{waitqueue.NewDeviceRequest("model=a", "L1"), waitqueue.NewDeviceRequest("!flaky", "L2")}
	text, trailer := splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Waiters: []waitqueue.Waiter{{ID: "W1", Devices: asks}}}}}})
	require.NotContains(t, text, `"selector"`)
	require.Equal(t, []string{"[]", "[]", `{"selectors":{"L2":"!flaky"}}`}, trailer)
}

func TestCheckIn_HasCausesInItsTrailer(t *testing.T) {
	t.Parallel()
	unknown := func(id string, cause effect.UnknownCause) []lease.Evidence {
		return []lease.Evidence{{Effect: effect.Effect{ID: id, State: effect.Unknown, UnknownCause: cause}}}
	}
	text, trailer := splitCheckIn(t, Lost{
		Commits: []Commit{{Changes: store.Changes{Evidence: unknown("E1", effect.CauseNoResponse)}}},
		Effects: unknown("E2", effect.CauseConnection),
	})
	require.NotContains(t, text, "unknown_cause")
	require.Equal(t, []string{"[]", "[]", `{"causes":{"E1":"no-response","E2":"connection"}}`}, trailer)
}

func TestCheckIn_HasProbePlansInItsTrailer(t *testing.T) {
	t.Parallel()
	skipped := effect.Effect{ID: "E1", State: effect.Unknown, ProbePlan: effect.ProbePlan{State: effect.ProbeSkipped}}
	text, trailer := splitCheckIn(t, Lost{Effects: []lease.Evidence{{Effect: skipped}}})
	require.NotContains(t, text, "probe")
	require.Equal(t, []string{"[]", "[]", `{"probes":{"E1":{"state":"skipped"}}}`}, trailer)
}

func TestDecodeCheckIn_AcceptsTheOptionsOfALaterRelease(t *testing.T) {
	t.Parallel()
	_, err := decodeCheckIn(`{}[][]{"options":{"W1":{"later":true}},"later":1}`)
	require.NoError(t, err)
}

func TestTrailer_CarriesTheUncheckedEndOfEachRecord(t *testing.T) {
	t.Parallel()
	blocked := Commit{Changes: store.Changes{Scopes: []lease.Record{{Epoch: 7, State: lease.Blocked}}}}
	reopened := Commit{Changes: store.Changes{Scopes: []lease.Record{{Epoch: 7, State: lease.Open, UncheckedEnd: "a job crashed"}}}}
	checkInText, values := splitCheckIn(t, Lost{Commits: []Commit{blocked, reopened}})
	require.NotContains(t, checkInText, "unchecked_end")
	require.Contains(t, values[2], "a job crashed")
}

func TestTrailer_CarriesTheOrdinalEpochOfEachRecord(t *testing.T) {
	t.Parallel()
	granted := Commit{Changes: store.Changes{Scopes: []lease.Record{{Epoch: 5}}}}
	succeeded := Commit{Changes: store.Changes{Scopes: []lease.Record{{Epoch: 7, Ordinal: 42, OrdinalEpoch: 5}}}}
	text, values := splitCheckIn(t, Lost{Commits: []Commit{granted, succeeded}})
	require.NotContains(t, text, "ordinal_epoch")
	require.Contains(t, values[2], `"ordinal_epochs":{"1":`)
}

func TestTrailer_CarriesTheStartedOrdinalOfEachRecord(t *testing.T) {
	t.Parallel()
	records := []lease.Record{{Epoch: 5}, {Epoch: 7, Started: lease.StartedOrdinal{Ordinal: 43, Epoch: 7}}}
	text, values := splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Scopes: records}}}})
	require.NotContains(t, text, "43")
	require.Contains(t, values[2], `"started_ordinals":{"1":`)
}

func TestCheckIn_HasOneJobInItsTrailer(t *testing.T) {
	t.Parallel()
	waiters := []waitqueue.Waiter{{ID: "W1"}, {ID: "W2", OneJob: true}}
	text, _ := splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Waiters: waiters}}}})
	require.NotContains(t, text, "one_job")
}

func TestCheckIn_HasHeldDevicesInItsTrailer(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:board")
	require.NoError(t, err)
	waiters := []waitqueue.Waiter{{ID: "W1"}, {ID: "W2", HeldDevices: []scope.Scope{board}}}
	text, _ := splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Waiters: waiters}}}})
	require.NotContains(t, text, "held_devices")
}

func TestCheckIn_HasOperationsInItsTrailer(t *testing.T) {
	t.Parallel()
	waiters := []waitqueue.Waiter{{ID: "W1"}, {ID: "W2", Operation: "deploy"}}
	text, trailer := splitCheckIn(t, Lost{Commits: []Commit{{Changes: store.Changes{Waiters: waiters}}}})
	require.NotContains(t, text, "operation")
	require.Equal(t, []string{"[]", "[]", `{"operations":{"W2":"deploy"}}`}, trailer)
}

// lostWithLaterFields returns a Lost with all that a trailer carries, and the same without it.
func lostWithLaterFields(t *testing.T) (with, without Lost) {
	board, err := scope.Parse("acme/device:board")
	require.NoError(t, err)
	build := func(r lease.Record, w waitqueue.Waiter, e effect.Effect) Lost {
		changes := store.Changes{Scopes: []lease.Record{r}, Waiters: []waitqueue.Waiter{w}}
		return Lost{Commits: []Commit{{Changes: changes}}, Effects: []lease.Evidence{{Effect: e}}}
	}
	r := lease.Record{Scope: board, Epoch: 7, Ordinal: 42}
	w := waitqueue.Waiter{ID: "W1", Devices: []waitqueue.DeviceRequest{{Lease: "L1"}}}
	e := effect.Effect{ID: "E1", State: effect.Unknown}
	without = build(r, w, e)

	r.Listing = "of the scope"
	r.UncheckedEnd = "a job crashed"
	r.OrdinalEpoch = 5
	r.Started = lease.StartedOrdinal{Ordinal: 43, Epoch: 7}
	w.Options = lease.RequestOptions{Unknown: "c03e01"}
	w.OneJob = true
	w.Operation = "deploy"
	w.HeldDevices = []scope.Scope{board}
	w.Devices = []waitqueue.DeviceRequest{{Lease: "L1", Selector: "!flaky"}}
	w.Passes = waitqueue.PassRecord{Stalls: 1}
	e.UnknownCause = effect.CauseNoResponse
	e.ProbePlan = effect.ProbePlan{State: effect.ProbeSkipped}
	return build(r, w, e), without
}

func TestCheckIn_HasNoLaterFieldBeforeItsTrailer(t *testing.T) {
	t.Parallel()
	with, without := lostWithLaterFields(t)
	want, err := json.Marshal(checkIn{Lost: without})
	require.NoError(t, err)
	text, _ := splitCheckIn(t, with)
	require.Equal(t, string(want), text)
}

// The next release writes its check-ins in this way.
func TestDecodeCheckIn_AcceptsLaterFieldsWithoutATrailer(t *testing.T) {
	t.Parallel()
	lost, _ := lostWithLaterFields(t)
	lost.Claims = []lease.Lease{givenBackLease(t, lease.Marks{"listing": "of the lease"})}
	text, err := json.Marshal(checkIn{Lost: lost})
	require.NoError(t, err)
	in, err := decodeCheckIn(string(text))
	require.NoError(t, err)
	require.Equal(t, lost, in.Lost)
}

func TestDecodeCheckIn_IgnoresUnknownFields(t *testing.T) {
	t.Parallel()
	in, err := decodeCheckIn(`{"Later":1,"Commits":[{"Changes":{"Scopes":[{"ordinal":42,"later":true}]}}]}`)
	require.NoError(t, err)
	require.Equal(t, []lease.Record{{Ordinal: 42}}, in.Commits[0].Changes.Scopes)
}
