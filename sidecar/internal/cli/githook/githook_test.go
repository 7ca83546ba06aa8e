package githook_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/githook"
)

func rules(t *testing.T, texts ...string) []githook.Rule {
	t.Helper()
	out, err := githook.ParseRules(texts)
	require.NoError(t, err)
	return out
}

// pushing is one run of the hook for a ref.
func pushing(t *testing.T, marks, ref string, environ ...string) error {
	return githook.Push{
		Rules:   rules(t, "refs/heads/*=acme/merge-target:shop/*", "refs/tags/v1=acme/custom:v1"),
		Marks:   marks,
		Updates: strings.NewReader("0000 1111 " + ref + "\n"),
		Environ: environ,
	}.Check(context.Background())
}

// TestConformance runs the hook as often as the suite asks; what git does with its
// answer is tested with the command.
func TestConformance(t *testing.T) {
	t.Parallel()
	guardtest.Run(t, func(t *testing.T) guardtest.Subject {
		marks, conflicts := filepath.Join(t.TempDir(), "marks.db"), 0
		return guardtest.Subject{
			Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
				h := http.Header{}
				guard.SetHeader(h, keys, m)
				var environ []string
				for name, v := range h {
					environ = append(environ, "HTTP_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))+"="+v[0])
				}
				name := keys[0].Scope.Name()
				err := githook.Push{
					Rules:   rules(t, "refs/heads/"+name+"="+keys[0].Scope.String()),
					Marks:   marks,
					Environ: environ,
					Updates: strings.NewReader("0000 1111 refs/heads/" + name + "\n"),
				}.Check(ctx)
				if errors.Is(err, guard.ErrConflict) {
					conflicts++
				}
				return errors.Join(err, ifNil(err, write))
			},
			Restart:  func() {},
			Reported: func() int { return conflicts },
			Before:   true,
		}
	})
}

func ifNil(err error, write func() error) error {
	if err != nil {
		return nil
	}
	return write()
}

func TestWhereTheTokenOfAPushComesFrom(t *testing.T) {
	t.Parallel()
	marks := filepath.Join(t.TempDir(), "marks.db")
	option := func(i int, v string) string { return fmt.Sprintf("GIT_PUSH_OPTION_%d=%s", i, v) }
	const main, ref = "acme/merge-target:shop/main", "refs/heads/main"
	sidecar := []string{"HTTP_FENCING_TOKEN=9", "HTTP_FENCING_SCOPE=" + main, "HTTP_FENCING_LEASE=B"}
	ours := []string{"FORGEYARD_SCOPE=acme/custom:v1", "FORGEYARD_EPOCH=4", "FORGEYARD_LEASE=C", "FORGEYARD_2_SCOPE=" + main, "FORGEYARD_2_EPOCH=9", "FORGEYARD_2_LEASE=B"}
	for name, c := range map[string]struct {
		environ []string
		ref     string
		is      error
		says    string
	}{
		"a sidecar":                   {sidecar, ref, nil, ""},
		"an option":                   {[]string{option(0, "ci.skip"), option(1, "fence="+main+",9,B")}, ref, nil, ""},
		"forgeyard run, 2nd scope":    {ours, ref, nil, ""},
		"forgeyard run, 1st scope":    {ours, "refs/tags/v1", nil, ""},
		"a sidecar before an option":  {append([]string{option(0, "fence="+main+",99,Z")}, sidecar...), ref, nil, ""},
		"nobody":                      {nil, ref, guard.ErrNoToken, "of acme/merge-target:shop/main, which refs/heads/main needs; push through"},
		"nobody, a free ref":          {nil, "refs/tags/v2", nil, ""},
		"another branch's":            {sidecar, "refs/heads/dev", guard.ErrNoToken, "shop/dev"},
		"a lease beside others":       {append([]string{"FORGEYARD_2_FENCE=none"}, ours...), ref, guard.ErrNoToken, ""},
		"a bad option":                {[]string{option(0, "fence=9")}, ref, guard.ErrMalformed, `"fence=9": must read fence=scope,token,lease`},
		"two options for one scope":   {[]string{option(0, "fence="+main+",9,B"), option(1, "fence="+main+",99,Z")}, ref, guard.ErrMalformed, "is the second one for its scope"},
		"no lease":                    {[]string{option(0, "fence="+main+",9,")}, ref, guard.ErrMalformed, "Fencing-Lease"},
		"a ref whose name is escaped": {sidecar, "refs/heads/a#b", nil, "of acme/merge-target:shop/a:23b, which"},
	} {
		err := pushing(t, marks, c.ref, c.environ...)
		if c.is == nil && c.says == "" {
			require.NoError(t, err, name)
			continue
		}
		require.ErrorContains(t, err, c.says, name)
		if c.is != nil {
			require.ErrorIs(t, err, c.is, name)
		}
	}
	require.ErrorIs(t, pushing(t, marks, ref, option(0, "fence="+main+",8,A")), guard.ErrStale)
}

func TestRulesGiveEachRefAScopeOfItsOwn(t *testing.T) {
	t.Parallel()
	for says, texts := range map[string][]string{
		"must name at least one rule":       nil,
		"must read refs/":                   {"main=acme/merge-target:main"},
		"one * on each side or none":        {"refs/heads/*=acme/merge-target:shop"},
		"scope: kind \"branch\"":            {"refs/heads/main=acme/branch:main"},
		"ignore case, and refs do not":      {"refs/heads/*=acme/environment:*"},
		"by the rule refs/heads/a=":         {"refs/heads/a=acme/environment:Prod", "refs/heads/b=acme/environment:prod"},
		"by the rule refs/heads/rc=":        {"refs/heads/rc=acme/custom:shop/x", "refs/heads/*=acme/custom:shop/*"},
		"by the rule refs/heads/*=acme/cus": {"refs/heads/*=acme/custom:shop/*", "refs/tags/*=acme/custom:*/v"},
	} {
		_, err := githook.ParseRules(texts)
		var wrong *githook.RuleError
		require.ErrorAs(t, err, &wrong, says)
		require.ErrorContains(t, err, says)
	}
	rules(t, "refs/heads/*=acme/custom:heads/*", "refs/tags/*=acme/custom:tags/*", "refs/heads/main=acme/merge-target:main")
}

func TestEveryBranchCanBePushedUnderTheScopeThatTheRefusalNames(t *testing.T) {
	t.Parallel()
	for _, branch := range []string{"feature/größe", "fix#12", "wip(draft)", "a,b=c", "$HOME", "latin\xe4", strings.Repeat("long/", 60) + "x"} {
		marks, ref := filepath.Join(t.TempDir(), "marks"), "refs/heads/"+branch
		err := pushing(t, marks, ref)
		require.ErrorIs(t, err, guard.ErrNoToken)
		named := regexp.MustCompile(`acme/merge-target:[^,]+`).FindString(err.Error())
		require.NoError(t, pushing(t, marks, ref, "GIT_PUSH_OPTION_0=fence="+named+",7,01ARZ3NDEKTSV4RRFFQ69G5FAV"), branch)
	}
	_, err := githook.ParseRules([]string{"refs/heads/a=b=acme/merge-target:a#b", "refs/heads/x#*=acme/merge-target:a#*"})
	require.ErrorContains(t, err, "belongs to another ref already")
}

func TestPush_JudgesOnlyTheTokensOfItsRefsAndStoresAllOrNone(t *testing.T) {
	t.Parallel()
	marks := filepath.Join(t.TempDir(), "marks.db")
	push := func(ofMain, ofDev int, branches ...string) error {
		var updates strings.Builder
		for _, branch := range branches {
			fmt.Fprintln(&updates, "0000 1111 refs/heads/"+branch)
		}
		return githook.Push{
			Rules:   rules(t, "refs/heads/*=acme/custom:*"),
			Marks:   marks,
			Updates: strings.NewReader(updates.String()),
			Environ: []string{
				"HTTP_FENCING_SCOPE=acme/custom:main",
				fmt.Sprint("HTTP_FENCING_TOKEN=", ofMain),
				"HTTP_FENCING_LEASE=A",
				fmt.Sprintf("HTTP_FENCING_FURTHER=acme/custom:dev;%d;B;;", ofDev),
			},
		}.Check(t.Context())
	}
	require.NoError(t, push(5, 5, "main", "dev"))
	require.ErrorIs(t, push(9, 4, "main", "dev"), guard.ErrStale)
	require.ErrorIs(t, push(4, 9, "main", "dev"), guard.ErrStale)
	require.NoError(t, push(5, 1, "main"))
	require.NoError(t, push(1, 5, "dev"))
}
