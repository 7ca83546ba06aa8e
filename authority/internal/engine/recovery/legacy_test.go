package recovery

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func givenBackLease(t *testing.T, marks lease.Marks) lease.Lease {
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	return lease.Lease{ID: "L1", Scope: s, State: lease.Live, EndedBy: "node a", Marks: marks}
}

func TestDigestScope_EqualsTheReleasedOne(t *testing.T) {
	t.Parallel()
	const released digest = 4032674893540959323
	for _, marks := range []lease.Marks{nil, {"given-back": "node a"}, {"reclaimed": ""}, {"later": "x"}} {
		held := []lease.Lease{givenBackLease(t, marks)}
		require.Equal(t, released, digestScope(lease.Record{Epoch: 7, State: lease.Open}, held), marks)
	}
}

// checkInWith returns the check-in of a replica that has the lease in a lost commit, and as a claim.
func checkInWith(t *testing.T, l lease.Lease) string {
	log := &Log{}
	commit := &Commit{Changes: store.Changes{Leases: []lease.Lease{l}}}
	log.Begin(commit)
	log.Acknowledge(commit, 1, 0)
	log.Begin(commit)
	log.Abandon(0)
	roster := store.Roster{Replicas: []store.ReplicaRow{{ID: "R1", Membership: store.Member}}}

	_, changed, err := Witness{Peers: &Peers{}, Log: log}.CheckIn(Config{Replica: "R1"}, roster)
	require.NoError(t, err)
	require.Len(t, changed, 1)
	require.Equal(t, l, commit.Changes.Leases[0], "the log keeps its lease")
	return changed[0].CheckIn
}

func requireLeaseInCheckIn(t *testing.T, text string, want lease.Lease) {
	in, err := decodeCheckIn(text)
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{want}, in.Claims)
	require.Len(t, in.Commits, 1)
	require.Equal(t, []lease.Lease{want}, in.Commits[0].Changes.Leases)
}

func TestCheckIn_KeepsTheMarksOfALaterRelease(t *testing.T) {
	t.Parallel()
	l := givenBackLease(t, lease.Marks{"given-back": "node a", "waited": "2s", "later": "x"})
	requireLeaseInCheckIn(t, checkInWith(t, l), l)
}

func TestCheckIn_HasListingsInItsTrailer(t *testing.T) {
	t.Parallel()
	l := givenBackLease(t, lease.Marks{"given-back": "node a", "listing": "of the lease"})
	text := checkInWith(t, l)
	requireLeaseInCheckIn(t, text, l)
	var read json.RawMessage
	require.NoError(t, json.NewDecoder(strings.NewReader(text)).Decode(&read))
	require.NotContains(t, string(read), "of the lease")

	lost := Lost{Commits: []Commit{{Changes: store.Changes{Scopes: []lease.Record{{Listing: "of the scope"}}}}}}
	detached, trailer := lost.detachListings()
	require.Empty(t, detached.Commits[0].Changes.Scopes[0].Listing)
	attached, err := detached.attachListings(json.NewDecoder(bytes.NewReader(trailer)))
	require.NoError(t, err)
	require.Equal(t, "of the scope", attached.Commits[0].Changes.Scopes[0].Listing)
	require.Equal(t, lost, attached)
}

// A replica of 0.9 rejects a check-in with any other field, and the failover becomes a data loss. So a new
// field of a record must go into laterFields until release 0.11. Do not change the file.
func TestCheckIn_HasOnlyTheFieldsOfRelease09(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/checkin-0.9.txt")
	require.NoError(t, err)
	want := strings.Fields(string(text))
	// Only the journal of a sidecar sets these fields, and JSON omits them otherwise.
	journalOnly := []string{
		"stream", "incomplete", "only_reads", "judged_by", "copy_of", "container", "engine_socket", "saved_probe",
		"write_left_at", "steps", "sent_no_write", "shared_intent",
	}
	for _, field := range journalOnly {
		want = append(want, "Effects.effect."+field, "Commits.Changes.Evidence.effect."+field)
	}

	fields := map[string]bool{}
	addJSONFields(fields, "", reflect.TypeFor[checkIn]())
	maps.DeleteFunc(fields, func(path string, _ bool) bool { return isLaterField(path) })
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(fields)))
}

// addJSONFields adds the paths of the innermost fields that the JSON of a type can have.
func addJSONFields(fields map[string]bool, path string, of reflect.Type) {
	isText := of.Implements(reflect.TypeFor[interface{ MarshalText() ([]byte, error) }]()) || of.Implements(reflect.TypeFor[json.Marshaler]())
	switch kind := of.Kind(); {
	case isText:
		fields[path] = true
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
		addJSONFields(fields, path, of.Elem())
	case kind == reflect.Struct:
		for field := range of.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name == "" && !field.Anonymous {
				name = field.Name
			}
			if field.IsExported() && name != "-" {
				addJSONFields(fields, strings.Trim(path+"."+name, "."), field.Type)
			}
		}
	default:
		fields[path] = true
	}
}
