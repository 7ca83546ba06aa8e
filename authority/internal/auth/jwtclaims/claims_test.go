package jwtclaims_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/jwtclaims"
)

func parse(t *testing.T, text string) (s jwtclaims.Set) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &s))
	return s
}

func TestAPathFindsNestedClaimsAndNamesWithTheSeparator(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		`{"a": {"b": {"c": ["x", 9007199254740993, true, {}]}}}`: {"x", "9007199254740993", "true"},
		`{"a.b.c": "own", "a": {"b": {"c": "nested"}}}`:          {"own"},
		`{"a": {"b.c": "x"}}`:                                    {"x"},
		`{"a": {}, "a.b": {"c": "x"}}`:                           {"x"},
		`{"a": {"b": "c"}}`:                                      nil,
		`null`:                                                   nil,
	} {
		require.Equal(t, want, jwtclaims.Strings(parse(t, text).Find("a.b.c", '.')), text)
	}
}

func TestEmailStatus(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		verified bool
		deniedBy string
	}{
		`{}`:                                          {},
		`{"email_verified": true}`:                    {verified: true},
		`{"email_verified": "true"}`:                  {verified: true},
		`{"xms_edov": "1"}`:                           {verified: true},
		`{"email_verified": "false"}`:                 {deniedBy: "email_verified"},
		`{"email_verified": null}`:                    {deniedBy: "email_verified"},
		`{"email_verified": [true]}`:                  {deniedBy: "email_verified"},
		`{"email_verified": true, "xms_edov": false}`: {deniedBy: "xms_edov"},
	} {
		verified, deniedBy := parse(t, text).EmailStatus()
		require.Equal(t, want.verified, verified, text)
		require.Equal(t, want.deniedBy, deniedBy, text)
	}
}
