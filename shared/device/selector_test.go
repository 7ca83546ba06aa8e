package device_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/device"
)

// Promise: A selector means what it does in Kubernetes. One of an earlier release keeps its meaning, and no older
// program reads a new one as a wider one.
// Limit: The operators < and > are not supported.
func TestSelector_MatchesAsInKubernetes(t *testing.T) {
	t.Parallel()
	const phone device.Labels = "model=Pixel (8),os=14,port=/dev/a=b"
	for text, want := range map[string]bool{
		"os=14": true, "os=1": false, "rack=1": false,
		"os!=13": true, "os!=14": false, "rack!=1": true,
		"os in (13,14)": true, "os in (1,4)": false, "rack in (1)": false,
		"os notin (1,4)": true, "os notin (13,14)": false, "rack notin (1)": true,
		"os": true, "rack": false, "!os": false, "!rack": true,
		"model in (x, Pixel (8)),port in (/dev/a=b)": true,
		"os,os!=13,!rack":      true,
		"os in (13,14),os!=14": false,
	} {
		s, err := device.ParseSelector(text)
		require.NoError(t, err, text)
		require.Equal(t, want, s.Matches(phone), text)
	}
}

func TestParseSelector_ReturnsOneSpelling(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]device.Selector{
		" os  in( 14 , 13,14 ) , ! broken,model != a b": "!broken,model!=a b,os in (13,14)",
		"in in (notin),notin,notin":                     "in in (notin),notin",
		"b=x),a=y(":                                     "a=y(,b=x)",
		"a=x in (y,b=z)":                                "a=x in (y,b=z)",
	} {
		got, err := device.ParseSelector(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got)
	}
}

func TestParseSelector_SaysWhatIsAllowed(t *testing.T) {
	t.Parallel()
	var values, names []string
	for i := range 100 {
		values = append(values, fmt.Sprintf("%0200d", i))
		names = append(names, fmt.Sprint("n", i))
	}
	const forms = "must read name=value, name!=value, name in (a,b)"
	for text, want := range map[string]string{
		"": forms, "a,": forms, "!": forms, "a=": forms, "a!=": forms, "!a=1": forms, "os>=14": forms, "os>13": forms,
		"a in ()": forms, "a in (1": forms, "a in 1": forms, "a IN (1)": forms, "a not in (1)": forms, "a in (1) b": forms,
		"Model!=x":               "the name must be",
		"a in (1,,2)":            "the value must be",
		"a in (,)":               "the value must be",
		"a!=\x1b[2J":             "the value must be",
		"a in (x(,y))":           "must close each parenthesis",
		"a in (x) (y)":           "must close each parenthesis",
		"a=1,a=2":                "for any of several values write a in (a,b)",
		strings.Join(names, ","): "at most 32 labels",
		"a in (" + strings.Join(values, ",") + ")": "at most 10000 bytes",
	} {
		_, err := device.ParseSelector(text)
		require.ErrorContains(t, err, want, "%q", text)
	}
}

func TestSelector_OfALaterReleaseMatchesNothing(t *testing.T) {
	t.Parallel()
	for _, s := range []device.Selector{"os>13", "os=14,os>=13", "!os<1", "os unlike (13)"} {
		require.False(t, s.Matches("os=14"), s)
	}
}

func TestResolveDoubleEquals_KeepsTheSignWhereValuesHaveOne(t *testing.T) {
	t.Parallel()
	keepsSign := func(name string) bool { return name == "formula" }
	s, err := device.ParseSelector("os == 14,formula==x,rack!==1")
	require.NoError(t, err)
	s, err = s.ResolveDoubleEquals(keepsSign)
	require.NoError(t, err)
	require.Equal(t, device.Selector("formula==x,os=14,rack!==1"), s)
	require.True(t, s.Matches("formula==x,os=14"))
	_, err = device.Selector("os==").ResolveDoubleEquals(keepsSign)
	require.ErrorContains(t, err, "the value must be")
}

// drawText joins the pieces that have a meaning in one of the two grammars.
func drawText(t *rapid.T, label string) string {
	pieces := []string{"a", "b", "x", "x", "=", "!", "!=", "(", ")", "/", " ", "\u00a0", " in (", " notin (", ",", ",b=", "<"}
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 6).Draw(t, label), "")
}

// cutTenantOfRelease04 is CutTenant of that release. Its parser of selectors is ParseLabels.
func cutTenantOfRelease04(selector string) (tenant, labels string) {
	tenant, labels, found := strings.Cut(selector, "/")
	if !found || strings.Contains(tenant, "=") {
		return "", selector
	}
	return tenant, labels
}

// checkAgainstRelease04 checks both directions: a released selector keeps its meaning, and that release
// rejects any other one.
func checkAgainstRelease04(t require.TestingT, text string, labels device.Labels) {
	oldTenant, oldRest := cutTenantOfRelease04(text)
	released, oldErr := device.ParseLabels(oldRest)
	_, tenantErr := device.Queue(oldTenant)
	wasValid := oldErr == nil && (oldTenant == "" || tenantErr == nil)
	tenant, rest := device.CutTenant(text)
	s, err := device.ParseSelector(rest)
	if wasValid {
		require.NoError(t, err)
		require.Equal(t, oldTenant, tenant)
		require.Equal(t, string(released), string(s))
		require.True(t, s.HasOnlyEqualities())
		require.True(t, s.Matches(released))
		require.Equal(t, labels.Contains(released), s.Matches(labels))
	}
	if err != nil {
		return
	}
	again, err := device.ParseSelector(string(s))
	require.NoError(t, err)
	require.Equal(t, s, again)
	_, err = device.ParseLabels(string(s))
	require.Equal(t, s.HasOnlyEqualities(), err == nil, "an older authority rejects %q unless it has only equalities", s)
}

func TestParseSelector_AgreesWithRelease04(t *testing.T) {
	t.Parallel()
	starts := rapid.SampledFrom([]string{"a=", "a=", " a = ", "acme/a=", "a!=", "a in (x", "acme/a notin (x", "!a,b", ""})
	rapid.Check(t, func(t *rapid.T) {
		for range 50 {
			text := starts.Draw(t, "start") + drawText(t, "rest") + rapid.SampledFrom([]string{"", ")"}).Draw(t, "end")
			labels, _ := device.ParseLabels("a=" + drawText(t, "labels")) // wrong ones stand for a device without labels
			checkAgainstRelease04(t, text, labels)
		}
	})
}

func FuzzParseSelector(f *testing.F) {
	for _, text := range []string{"acme/a=x/y", "a==b", "a=x!=y,b=(", "a in (x, y (z)),!b,c", "a notin (/x=1)", "a!=x"} {
		f.Add(text, "a=x")
	}
	f.Fuzz(func(t *testing.T, text, labelText string) {
		labels, _ := device.ParseLabels(labelText) // wrong ones stand for a device without labels
		checkAgainstRelease04(t, text, labels)
	})
}
