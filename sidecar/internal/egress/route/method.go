package route

import (
	"net/http"
	"slices"
	"strings"
)

// IsSafeMethod reports whether a request with this method only reads (RFC 9110 section 9.2.1).
func IsSafeMethod(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// FindMethodOverride returns the name of a header that makes some frameworks treat the request as a
// mutation, or "".
func FindMethodOverride(header http.Header) string {
	for name, values := range header {
		if !HasInitialIn(name, "x") {
			continue
		}
		switch NormalizeHeaderName(name) {
		case "xhttpmethodoverride", "xhttpmethod", "xmethodoverride":
			if slices.ContainsFunc(values, func(v string) bool { return v != http.MethodGet && v != http.MethodHead }) {
				return name
			}
		}
	}
	return ""
}

// NormalizeHeaderName ignores case, '-' and '_', as some servers do.
func NormalizeHeaderName(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '-' || r == '_':
			return -1
		case 'A' <= r && r <= 'Z':
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// HasInitialIn reports whether the normalized name begins with one of the letters. It spares most
// names the copy that NormalizeHeaderName makes.
func HasInitialIn(name, letters string) bool {
	name = strings.TrimLeft(name, "-_")
	const lowerCaseBit = 0x20
	return name != "" && strings.IndexByte(letters, name[0]|lowerCaseBit) >= 0
}
