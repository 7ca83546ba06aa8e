package proxy

import (
	"regexp"
	"strings"
)

var (
	userInURL  = regexp.MustCompile(`^([^/@]*//)?.*@`)
	queryInURL = regexp.MustCompile(`\?.+`)
)

// RedactURL hides the user, the password and the query of a provider's address: each can be a token.
// The text need not be a valid URL. The path of a socket is returned unchanged.
func RedactURL(text string) string {
	if strings.HasPrefix(text, "unix:///") {
		return text
	}
	return queryInURL.ReplaceAllString(userInURL.ReplaceAllString(text, "${1}xxxxx@"), "?xxxxx")
}
