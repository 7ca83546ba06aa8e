package route

import (
	"fmt"
	"net/url"
	"strings"
)

// PathError says that a path can be read in two ways.
type PathError struct {
	Path    string
	Problem string
}

// Error implements error.
func (e *PathError) Error() string { return fmt.Sprintf("path %q: %s", e.Path, e.Problem) }

// reading is a path as a server splits it.
type reading []string

// read decodes a path in every way that servers do. The first reading is that of
// most APIs. There are others only where the path has an encoded slash, which may
// part segments, or an encoded dot, which may be left as it is.
func read(escaped string) ([]reading, error) {
	bad := func(why string) ([]reading, error) { return nil, &PathError{Path: escaped, Problem: why} }
	if !strings.HasPrefix(escaped, "/") {
		return bad("must start with /")
	}
	lower := strings.ToLower(escaped)
	for _, enc := range []string{"%5c", "%00", "%25"} {
		if strings.Contains(lower, enc) {
			return bad("has " + enc + ": encoded backslashes, percent signs and zeros are refused, since servers read them differently")
		}
	}
	path, err := url.PathUnescape(escaped)
	if err != nil {
		return bad("has a broken escape")
	}
	if strings.ContainsAny(path, "\\;") {
		return bad("has a backslash or semicolon: servers read them differently")
	}
	for i := range len(path) {
		if path[i] < 0x20 || path[i] == 0x7f {
			return bad("has a control character")
		}
	}
	parted := strings.Split(path[1:], "/")
	for i, s := range parted {
		if s == "." || s == ".." || (s == "" && i < len(parted)-1) {
			return bad("has an empty or dot segment")
		}
	}
	texts := []string{escaped}
	if strings.Contains(lower, "%2e") {
		texts = append(texts, strings.NewReplacer("%2e", "%252e", "%2E", "%252E").Replace(escaped))
	}
	var out []reading
	for _, text := range texts {
		out = append(out, segments(text))
		if strings.Contains(lower, "%2f") {
			out = append(out, segments(strings.NewReplacer("%2f", "/", "%2F", "/").Replace(text)))
		}
	}
	return out, nil
}

// segments splits a path that can be unescaped, then decodes.
func segments(escaped string) reading {
	var out reading
	for s := range strings.SplitSeq(escaped[1:], "/") {
		s, _ = url.PathUnescape(s)
		out = append(out, s)
	}
	return trim(out)
}

// trim drops the empty segment behind a last slash, which makes no difference.
func trim(segments reading) reading {
	if n := len(segments); n > 1 && segments[n-1] == "" {
		return segments[:n-1]
	}
	return segments
}
