package route_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func template(t testing.TB, text string) route.Template {
	t.Helper()
	var out route.Template
	require.NoError(t, out.UnmarshalText([]byte(text)))
	return out
}

// publish is a route with all there is.
func publish(t testing.TB) route.Route {
	t.Helper()
	return route.Route{
		Name:         "publish",
		Path:         "/{package...}",
		Kind:         route.Mutation,
		Safety:       effect.InspectBeforeRetry,
		Token:        route.Token{Header: "Idempotency-Key", MaxLength: 255, Lifetime: time.Hour},
		Precondition: route.Precondition{OneOf: []route.Location{{Of: route.OfHeader, Name: "If-Match"}}, Missing: "manual-only"},
		Probe: route.Probe{
			Path:   template(t, "/{package}"),
			Window: time.Minute,
			Answers: []route.Answer{
				{Status: 404, Says: effect.Absent},
				{At: template(t, "json:/versions/{key:/versions}/integrity"), Is: template(t, "{json:/versions/*/integrity}"), Says: effect.Applied},
				{At: template(t, "json:/versions/{key:/versions}"), Says: effect.Differs},
				{Status: 200, Says: effect.Absent},
			},
		},
	}
}

// body reads places of a JSON text.
func body(t testing.TB, text string) func(route.Location) (string, bool) {
	return func(p route.Location) (string, bool) {
		v, ok, err := p.Find(json.NewDecoder(strings.NewReader(text)))
		require.NoError(t, err)
		return v, ok
	}
}

func TestFC62_AProbeSaysWhatItsRulesName(t *testing.T) {
	t.Parallel()
	probe := publish(t).Probe
	requestValue := body(t, `{"versions":{"1.0/rc~1":{"integrity":"sha512-a"}}}`)
	for response, want := range map[string]effect.Sight{
		`{"versions":{"1.0/rc~1":{"integrity":"sha512-a"},"2":{}}}`: effect.Applied,
		`{"versions":{"1.0/rc~1":{"integrity":"sha512-b"}}}`:        effect.Differs,
		`{"versions":{"2":{"integrity":"sha512-a"}}}`:               effect.Absent,
		`{"versions":null}`: effect.Absent,
	} {
		require.Equal(t, want, probe.Read(route.Reply{Status: 200, Value: body(t, response)}, requestValue), response)
	}
	nothing := func(route.Location) (string, bool) { return "", false }
	require.Equal(t, effect.Absent, probe.Read(route.Reply{Status: 404, Value: nothing}, requestValue))
	require.Equal(t, effect.Unclear, probe.Read(route.Reply{Status: 503, Value: nothing}, requestValue))
	require.Equal(t, effect.Unclear, probe.Read(route.Reply{Status: 200, Value: nothing}, nothing), "what is not known of the request is not guessed")
}

func TestAPlaceInJSON(t *testing.T) {
	t.Parallel()
	const text = `{"a":{"b":"text","n":12345678901234567890,"t":true,"z":null,"o":{"only":1},"l":[{"b":1}]},"c":"d"}`
	for location, want := range map[string]string{
		"json:/a/b": "text", "json:/a/n": "12345678901234567890", "json:/a/t": "true", "json:/a/o/*": "1", "key:/a/o": "only", "json:/a/l": "", "json:/c": "d",
		"json:/a/l/0/b": "1", "json:": "",
	} {
		var p route.Location
		require.NoError(t, p.UnmarshalText([]byte(location)))
		got, found, err := p.Find(json.NewDecoder(strings.NewReader(text)))
		require.NoError(t, err, location)
		require.True(t, found, location)
		require.Equal(t, want, got, location)
	}
	for _, name := range []string{"/a/z", "/a/x", "/a/b/c", "/a/l/b", "/a/l/1", "/b"} {
		_, found, err := route.Location{Of: route.OfJSON, Name: name}.Find(json.NewDecoder(strings.NewReader(text)))
		require.NoError(t, err, name)
		require.False(t, found, name)
	}
}

// A server that takes the first of two and one that takes the last would see
// different preconditions.
func TestAJSONTextThatCanBeReadInTwoWaysIsAmbiguous(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{"a":1,"a":2}`, `{"a":{"x":1},"a":{}}`, `{"a":1}{"a":2}`} {
		_, _, err := route.Location{Of: route.OfJSON, Name: "/a"}.Find(json.NewDecoder(strings.NewReader(text)))
		require.ErrorIs(t, err, route.ErrAmbiguous, text)
	}
	_, _, err := route.Location{Of: route.OfKey, Name: "/a"}.Find(json.NewDecoder(strings.NewReader(`{"a":{"x":1,"y":2}}`)))
	require.ErrorIs(t, err, route.ErrAmbiguous, "two members are not the only one")
	for _, text := range []string{``, `{"a":1`, `{"a"`, `metadata: yaml`} {
		_, _, err := route.Location{Of: route.OfJSON, Name: "/a"}.Find(json.NewDecoder(strings.NewReader(text)))
		require.Error(t, err, text)
	}
}

func TestFactsAreCheckedByFieldAndValue(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*route.Route){
		`gate "some": must be all or left out`:                                                      func(r *route.Route) { r.Gate = "some" },
		`kind read: a read has no retry_safety, done, token, precondition or probe`:                 func(r *route.Route) { r.Kind = route.Read },
		`token.header: must not be empty`:                                                           func(r *route.Route) { r.Token.Header = "" },
		`token.max_length 31: must be at least 32`:                                                  func(r *route.Route) { r.Token.MaxLength = 31 },
		`token.lifetime 0s: must be above 0: past it the operation counts as inspect-before-retry`:  func(r *route.Route) { r.Token.Lifetime = 0 },
		`token.header: must name the header by which a provider-idempotent operation is recognised`: func(r *route.Route) { r.Safety, r.Token = effect.ProviderIdempotent, route.Token{} },
		`precondition.missing "warn": must be refuse or a retry_safety`:                             func(r *route.Route) { r.Precondition.Missing = "warn" },
		`precondition.one_of: must name a place, such as header:If-Match`:                           func(r *route.Route) { r.Precondition.OneOf = nil },
		`probe: a manual-only operation is resolved by operators; say in note how they find out`:    func(r *route.Route) { r.Safety = "" },
		`probe.path: must not be empty`:                                                             func(r *route.Route) { r.Probe.Path = route.Template{} },
		`probe.path "x": must start with /`:                                                         func(r *route.Route) { r.Probe.Path = template(t, "x") },
		`probe.method "POST": must be GET or HEAD`:                                                  func(r *route.Route) { r.Probe.Method = "POST" },
		`probe.window 0s: must be above 0: before it has passed, nothing found proves nothing`:      func(r *route.Route) { r.Probe.Window = 0 },
		`probe.answers: must say what a response means`:                                             func(r *route.Route) { r.Probe.Answers = nil },
		`probe.answers[0]: must name a status or a place in at`:                                     func(r *route.Route) { r.Probe.Answers = []route.Answer{{Says: effect.Absent}} },
		`probe.answers[0].says "": must be applied, absent or differs`:                              func(r *route.Route) { r.Probe.Answers = []route.Answer{{Status: 1}} },
		`probe.path: {name}: the route's path has no such name`:                                     func(r *route.Route) { r.Probe.Path = template(t, "/{name}") },
		`path "/{a}/{a}": {a} is given twice`:                                                       func(r *route.Route) { r.Path = "/{a}/{a}" },
		`path "/a**b": segment "a**b": must be a text, *, {name} or either behind a text, {name...} for one or more segments, or ** for any rest`: func(r *route.Route) { r.Path = "/a**b" },
	} {
		r := publish(t)
		change(&r)
		_, err := route.Compile([]route.Route{r})
		require.EqualError(t, err, "routes[0]."+want)
	}
	_, err := route.Compile([]route.Route{publish(t)})
	require.NoError(t, err)
}

func TestPlacesAndTemplatesAreCheckedWhenTheyAreRead(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "If-Match", "header:", "query:", "json:a", "key:", "body:crc", "cookie:a"} {
		require.ErrorContains(t, new(route.Location).UnmarshalText([]byte(text)), "must be header:NAME", text)
	}
	for _, text := range []string{"/{", "/{}", "/{a", "/{json:a}"} {
		require.ErrorContains(t, new(route.Template).UnmarshalText([]byte(text)), "template", text)
	}
}
