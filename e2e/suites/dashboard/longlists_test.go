package dashboard_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLongLists_SayMoreThanAndExportAllRows(t *testing.T) {
	t.Parallel()
	const scopes = 10_050
	v := startWithHistory(t, "", madeUpMonth{scopes: scopes, leasesOfScope: 1, holdSeconds: 60}).signInAs("oncall-1")
	for path, want := range map[string]string{
		"/scopes":                "More than 10,000 scopes have been used",
		"/scopes?q=*service-00*": "97 scopes match",
		"/find?q=service":        "is in more than 10,000 scopes",
		"/leases?state=ended":    "1 to 40 of more than",
	} {
		t.Run(path, func(t *testing.T) { require.Contains(t, v.open(path).Text(), want) })
	}
	for _, path := range []string{"/scopes?as=csv", "/leases?state=ended&as=csv"} {
		t.Run(path, func(t *testing.T) { require.Equal(t, scopes+1, strings.Count(v.open(path).HTML, "\n")) })
	}
}
