//go:build linux

package run

import "strings"

// detailAsPhrase turns the detail of a refusal into a phrase: "frozen by person:ann". Every sidecar
// puts the cause and a colon first, for callers of 0.3 and earlier.
func detailAsPhrase(detail string) string {
	return strings.NewReplacer(
		"frozen: by ", "frozen by ",
		"drained: by ", "drained by ",
		"reserved: for ", "reserved for ",
		"reservation-not-due: ", "",
		"foreign-tenant: ", "",
	).Replace(detail)
}
