package route

import (
	"fmt"
	"net/url"
	"strings"
)

// QueryError says that a query on which the operation depends can be read in
// two ways. It does not repeat the query, which may hold a signature.
type QueryError struct {
	Key     string // empty: the whole query
	Problem string
}

func (e *QueryError) Error() string {
	if e.Key == "" {
		return "query: " + e.Problem
	}
	return fmt.Sprintf("query key %q: %s", e.Key, e.Problem)
}

// anyValue in a route's query takes every value, none included.
const anyValue = "*"

func matchesQuery(want map[string]string, raw string) (bool, error) {
	if len(want) == 0 {
		return true, nil
	}
	query, err := url.ParseQuery(raw)
	if err != nil || strings.Contains(raw, ";") {
		return false, &QueryError{Problem: "has a semicolon or a broken escape: servers read it differently"}
	}
	all := true
	for key, value := range want {
		got, err := uniqueQueryValue(query, key, value == anyValue)
		if err != nil {
			return false, err
		}
		all = all && got != nil && (value == anyValue || value == *got)
	}
	return all, nil
}

// uniqueQueryValue returns nil for a missing key. It rejects other spellings, because some servers
// ignore case. It rejects duplicates unless several is set, because some servers take the first and
// some the last.
func uniqueQueryValue(query url.Values, key string, several bool) (*string, error) {
	var found *string
	for k, values := range query {
		if !strings.EqualFold(k, key) {
			continue
		}
		if k != key || len(values) > 1 && !several || found != nil {
			return nil, &QueryError{Key: key, Problem: "must stand there once, in this spelling: servers read others differently"}
		}
		found = &values[0]
	}
	return found, nil
}
