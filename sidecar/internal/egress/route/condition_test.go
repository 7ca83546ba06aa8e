package route_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestConditionsSelectARoute(t *testing.T) {
	t.Parallel()
	mode := route.Location{Of: route.OfJSON, Name: "/mode"}
	table, err := route.Compile([]route.Route{
		{Name: "try", Path: "/{area}/run", Kind: route.Read, When: []route.Condition{
			{Segment: "area", Is: []string{"a b", "c"}}, {At: mode, Is: []string{"try"}},
		}},
		{Name: "other mode", Path: "/{area}/run", Kind: route.Mutation, When: []route.Condition{{At: mode, IsNot: []string{"try"}}}},
		{Name: "run", Path: "/{area}/run", Kind: route.Mutation},
	})
	require.NoError(t, err)
	for _, tc := range []struct {
		path, mode string
		err        error
		want       string
	}{
		{"/a%20b/run", "try", nil, "try"},
		{"/d/run", "try", nil, "run"},
		{"/c/run", "real", nil, "other mode"},
		{"/c/run", "", nil, "run"},
		{"/c/run", "try", route.ErrAmbiguous, "run"},
	} {
		op, err := table.Classify(route.Request{
			Method: "POST",
			Path:   tc.path,
			Value: func(route.Location) (string, bool, error) {
				return tc.mode, tc.mode != "", tc.err
			},
		})
		require.NoError(t, err)
		require.Equal(t, tc.want, op.Name, "%+v", tc)
	}
	_, err = table.Classify(route.Request{
		Method: "POST",
		Path:   "/other",
		Value: func(route.Location) (string, bool, error) {
			t.Error("the body was read for a route that does not match")
			return "", false, nil
		},
	})
	require.NoError(t, err)
}

func TestConditionsAreCheckedByFieldAndValue(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]route.Condition{
		`must have either at or segment`:                                             {},
		`segment "b": the route's path has no such name`:                             {Segment: "b"},
		`must not have both is and is_not`:                                           {Segment: "a", Is: []string{"x"}, IsNot: []string{"y"}},
		`at "query:x": must be in the header or the body; use the route's key query`: {At: route.Location{Of: route.OfQuery, Name: "x"}},
	} {
		_, err := route.Compile([]route.Route{{Name: "a", Path: "/{a}", Kind: route.Read, When: []route.Condition{c}}})
		require.EqualError(t, err, "routes[0].when[0]: "+want)
	}
}
