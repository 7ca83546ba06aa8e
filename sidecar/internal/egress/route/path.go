package route

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
)

// PathError says that a path can be read in two ways.
type PathError struct {
	Path    string
	Problem string
}

func (e *PathError) Error() string {
	return fmt.Sprintf("path %q: %s", effect.MaskSecrets(e.Path), e.Problem)
}

// decodedPath is the segments of a path as one kind of server reads it.
type decodedPath = []string

// maxPathVariants bounds the work for one path.
const maxPathVariants = 64

// ListPathReadings returns the segments of an escaped path, once for each way in which servers read it. The first
// reading is that of most APIs, and for most paths the only one.
func ListPathReadings(escaped string) ([][]string, error) {
	texts := []string{escaped}
	var out []decodedPath
	for i := 0; i < len(texts); i++ {
		text := texts[i]
		if why := describeInvalidPath(text); why != "" {
			return nil, &PathError{Path: escaped, Problem: why}
		}
		out = append(out, splitAndUnescape(text))
		if HasOneReading(text) {
			continue
		}
		if dotted := encodedDot.ReplaceAllString(text, "%252$1"); dotted != text { // some servers leave it encoded
			out = append(out, splitAndUnescape(dotted))
		}
		for _, other := range listPathRewrites(text) {
			if !slices.Contains(texts, other) {
				texts = append(texts, other)
			}
		}
		if len(texts) > maxPathVariants {
			return nil, &PathError{Path: escaped, Problem: fmt.Sprintf("can be read in more than %d ways", maxPathVariants)}
		}
	}
	return out, nil
}

// HasOneReading reports whether an escaped path has nothing that servers treat differently.
func HasOneReading(escaped string) bool {
	return !strings.ContainsAny(escaped, `%;\`) && !strings.Contains(escaped, "//")
}

// What servers treat differently in a path.
var (
	encodedDot   = regexp.MustCompile(`%2([eE])`)
	encodedSlash = regexp.MustCompile(`%2[fF]`)
	encodedMark  = regexp.MustCompile(`%25|%3[bB]`) // a percent sign or a semicolon
	percent      = regexp.MustCompile(`%([0-9a-fA-F]{2})?`)
	backslash    = regexp.MustCompile(`\\|%5[cC]`)
	parameters   = regexp.MustCompile(`;[^/]*`)
	slashes      = regexp.MustCompile(`//+`)
)

// listPathRewrites lists what a server, or a gateway in front of it, may make of a path in one step.
func listPathRewrites(escaped string) []string {
	out := []string{
		encodedSlash.ReplaceAllString(escaped, "/"),
		backslash.ReplaceAllString(escaped, "/"),
		parameters.ReplaceAllString(escaped, ""),
		slashes.ReplaceAllString(escaped, "/"),
	}
	if !encodedMark.MatchString(escaped) {
		return out
	}
	decoded, _ := url.PathUnescape(escaped) // describeInvalidPath has checked it
	return append(out, percent.ReplaceAllStringFunc(decoded, func(escape string) string {
		if escape == "%" {
			return "%25"
		}
		return escape
	}))
}

// describeInvalidPath says why no route may take a path, or returns "". A dot segment could lead
// out of the path of the provider's URL.
func describeInvalidPath(escaped string) string {
	path, err := url.PathUnescape(escaped)
	switch {
	case !strings.HasPrefix(escaped, "/"):
		return "must start with /"
	case err != nil:
		return "has a broken escape"
	case strings.HasPrefix(path, "//"):
		return "starts with two slashes, which some servers read as a host"
	case strings.ContainsFunc(path, func(r rune) bool { return r < 0x20 || r == 0x7f }):
		return "has a control character"
	}
	for s := range strings.SplitSeq(path, "/") {
		if s == "." || s == ".." {
			return "has a dot segment"
		}
	}
	return ""
}

// splitAndUnescape requires a path with valid escapes.
func splitAndUnescape(escaped string) decodedPath {
	var out decodedPath
	for s := range strings.SplitSeq(escaped[1:], "/") {
		s, _ = url.PathUnescape(s)
		out = append(out, s)
	}
	return trimTrailingSlash(out)
}

// trimTrailingSlash drops the empty segment behind a last slash, which makes no difference.
func trimTrailingSlash(segments decodedPath) decodedPath {
	if n := len(segments); n > 1 && segments[n-1] == "" {
		return segments[:n-1]
	}
	return segments
}
