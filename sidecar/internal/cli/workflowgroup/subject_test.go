package workflowgroup_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/workflowgroup"
)

func group(t testing.TB, parts ...workflowgroup.Part) string {
	t.Helper()
	s, err := workflowgroup.Group("acme", parts...)
	require.NoError(t, err)
	require.Equal(t, scope.WorkflowGroup, s.Kind())
	again, err := scope.Parse(s.String())
	require.NoError(t, err)
	require.Equal(t, s, again)
	return s.String()
}

func TestNamesCanBeReadByPeople(t *testing.T) {
	t.Parallel()
	shop := workflowgroup.Part{Type: workflowgroup.Project, Value: "shop"}
	for want, parts := range map[string][]workflowgroup.Part{
		"acme/workflow-group:project:shop":                                          {shop},
		"acme/workflow-group:project:shop+environment:prod":                         {{workflowgroup.Environment, "Prod"}, shop},
		"acme/workflow-group:project:shop+component:api/v2+branch:main+region:@eu@": {{"region", "EU"}, {workflowgroup.Branch, "refs/heads/main"}, shop, {workflowgroup.Component, "API/v2"}},
		"acme/workflow-group:branch:feature/@proj@-12-login":                        {{workflowgroup.Branch, "feature/PROJ-12-login"}},
		"acme/workflow-group:project:my:20shop:2b:c3:a9":                            {{workflowgroup.Project, "My Shop+É"}},
		"acme/workflow-group:x:a.:2e.b/:2fc:2f":                                     {{"x", "a...b//c/"}},
	} {
		require.Equal(t, want, group(t, parts...))
	}
}

func TestFC17_FC33_CallerAndCalledNameOneGroup(t *testing.T) {
	t.Parallel()
	caller := group(t, workflowgroup.Part{Type: workflowgroup.Project, Value: "Shop"}, workflowgroup.Part{Type: workflowgroup.Branch, Value: "refs/heads/Main"})
	called := group(t, workflowgroup.Part{Type: "BRANCH", Value: "Main"}, workflowgroup.Part{Type: "project", Value: " shop "})
	require.Equal(t, caller, called, "then the authority sees that one waits for the other")
	require.NotEqual(t, caller, group(t, workflowgroup.Part{Type: workflowgroup.Project, Value: "shop"}, workflowgroup.Part{Type: workflowgroup.Branch, Value: "main"}), "git tells these branches apart")
	composed, decomposed := "caf\u00e9", "cafe\u0301"
	require.Equal(t, group(t, workflowgroup.Part{Type: "x", Value: composed}), group(t, workflowgroup.Part{Type: "x", Value: decomposed}))
}

func TestI10_AGroupIsOfItsTenant(t *testing.T) {
	t.Parallel()
	p := workflowgroup.Part{Type: workflowgroup.Project, Value: "shop"}
	other, err := workflowgroup.Group("umbrella", p)
	require.NoError(t, err)
	require.NotEqual(t, group(t, p), other.String())
	_, err = workflowgroup.Group(scope.SystemTenant, p)
	require.ErrorContains(t, err, "is reserved")
}

func TestALongNameKeepsItsBeginning(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("very-long-", 30)
	parts := func(end string) []workflowgroup.Part {
		return []workflowgroup.Part{{workflowgroup.Branch, long + end}, {workflowgroup.Project, "shop"}, {workflowgroup.Environment, "prod"}}
	}
	a, b := group(t, parts("a")...), group(t, parts("b")...)
	require.NotEqual(t, a, b)
	require.Equal(t, a, group(t, parts("a")...))
	require.True(t, strings.HasPrefix(a, "acme/workflow-group:project:shop+environment:prod+branch:very-long-"), a)
	require.Len(t, strings.TrimPrefix(a, "acme/workflow-group:"), scope.MaxName)
}

func TestWhatIsNoSubjectIsRefused(t *testing.T) {
	t.Parallel()
	for want, parts := range map[string][]workflowgroup.Part{
		"subject: 0 parts: must be 1 to 16":                                                  {},
		"subject: 17 parts: must be 1 to 16":                                                 make([]workflowgroup.Part, 17),
		"subject: project: the value is empty":                                               {{workflowgroup.Project, "  "}},
		"subject: branch: the value is empty":                                                {{workflowgroup.Branch, "refs/heads/"}},
		"subject: project: is given twice":                                                   {{workflowgroup.Project, "a"}, {"Project", "b"}},
		"subject: x: the value has 1001 bytes: at most 1000":                                 {{"x", strings.Repeat("y", 1001)}},
		"subject: x: the value has characters that cannot be seen":                           {{"x", "a\u200bb"}},
		"subject: type of a part: must be 1 to 32 of a-z, 0-9 and -, starting with a letter": {{"a:b", "c"}},
	} {
		_, err := workflowgroup.Group("acme", parts...)
		var invalid *workflowgroup.InvalidError
		require.ErrorAs(t, err, &invalid)
		require.EqualError(t, err, want)
	}
}

// anyParts draws subjects that are hard on the encoding.
func anyParts(t *rapid.T) []workflowgroup.Part {
	types := rapid.SliceOfNDistinct(rapid.SampledFrom([]workflowgroup.Type{
		workflowgroup.Project, workflowgroup.Environment, workflowgroup.Component, workflowgroup.Branch, "x", "region", "a-b",
	}), 1, 4, rapid.ID).Draw(t, "types")
	value := rapid.StringOfN(rapid.SampledFrom([]rune("abAB01.:/@+-_ é%")), 1, 12, -1)
	parts := make([]workflowgroup.Part, len(types))
	for i, typ := range types {
		parts[i] = workflowgroup.Part{Type: typ, Value: value.Draw(t, string(typ))}
	}
	return parts
}

func TestEveryNameReadsBackToItsParts(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		canonical, err := workflowgroup.Canonical(anyParts(t))
		if err != nil {
			t.Skip(err)
		}
		s, err := workflowgroup.Group("acme", canonical...)
		if err != nil {
			t.Fatalf("%q: %v", canonical, err)
		}
		if strings.Contains(s.Name(), "++") {
			t.Skip("too long to be read back")
		}
		if got := read(s.Name()); fmt.Sprint(got) != fmt.Sprint(canonical) {
			t.Fatalf("%q is named %s, which reads %q", canonical, s, got)
		}
	})
}

// read is the inverse of naming: that there is one proves that no two subjects
// share a name.
func read(name string) []workflowgroup.Part {
	var out []workflowgroup.Part
	for part := range strings.SplitSeq(name, "+") {
		typ, text, _ := strings.Cut(part, ":")
		var value []byte
		capitals := false
		for i := 0; i < len(text); i++ {
			switch c := text[i]; {
			case c == '@':
				capitals = !capitals
			case c == ':':
				var b byte
				fmt.Sscanf(text[i+1:i+3], "%02x", &b)
				value = append(value, b)
				i += 2
			case capitals:
				value = append(value, c-'a'+'A')
			default:
				value = append(value, c)
			}
		}
		out = append(out, workflowgroup.Part{Type: workflowgroup.Type(typ), Value: string(value)})
	}
	return out
}

func TestNamingIsIdempotent(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		parts := anyParts(t)
		canonical, err := workflowgroup.Canonical(parts)
		if err != nil {
			t.Skip(err)
		}
		again, err := workflowgroup.Canonical(rapid.Permutation(canonical).Draw(t, "order"))
		if err != nil || fmt.Sprint(again) != fmt.Sprint(canonical) {
			t.Fatalf("%q became %q, then %q: %v", parts, canonical, again, err)
		}
	})
}

func FuzzGroup(f *testing.F) {
	for _, seed := range [][2]string{{"project", "Shop"}, {"branch", "refs/heads/refs/heads/X"}, {"x", "a..b//"}, {"component", "İK\u212a"}, {"branch", "refs/heads/ \u0301"}} {
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, typ, value string) {
		canonical, err := workflowgroup.Canonical([]workflowgroup.Part{{workflowgroup.Type(typ), value}})
		if err != nil {
			return
		}
		again, err := workflowgroup.Canonical(canonical)
		if err != nil || again[0] != canonical[0] {
			t.Fatalf("%q became %q, then %q: %v", value, canonical, again, err)
		}
		s, err := workflowgroup.Group("acme", canonical...)
		if err != nil {
			t.Fatalf("%q has no name: %v", canonical, err)
		}
		if !strings.Contains(s.Name(), "++") && read(s.Name())[0] != canonical[0] {
			t.Fatalf("%q is named %s", canonical, s)
		}
	})
}
