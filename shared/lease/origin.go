package lease

import (
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// MaxLink bounds the link of an Origin, in bytes.
const MaxLink = 500

// Origin tells users where a holder comes from. Both fields are optional, and both are what
// the job says about itself. No rule reads them, and they are not part of a command's digest.
type Origin struct {
	Link string `json:"link,omitempty"` // the page of the job: an http or https URL
	By   string `json:"by,omitempty"`   // the user or team that started the job
}

// String returns the origin for a line of text: "started by NAME, LINK", or the part that is known.
func (o Origin) String() string {
	switch {
	case o.By == "":
		return o.Link
	case o.Link == "":
		return "started by " + o.By
	default:
		return "started by " + o.By + ", " + o.Link
	}
}

// OriginError says which field of an Origin is invalid. It leaves out the value, because an
// invalid link may contain a password.
type OriginError struct {
	Field   string // link or by
	Problem string // what is allowed
}

func (e *OriginError) Error() string { return e.Field + ": " + e.Problem }

// Validate returns an *OriginError for the first invalid field.
func (o Origin) Validate() error {
	if problem := linkProblem(o.Link); problem != "" {
		return &OriginError{Field: "link", Problem: problem}
	}
	if problem := startedByProblem(o.By); problem != "" {
		return &OriginError{Field: "by", Problem: problem}
	}
	return nil
}

// Valid returns o without the fields that Validate refuses.
func (o Origin) Valid() Origin {
	if linkProblem(o.Link) != "" {
		o.Link = ""
	}
	if startedByProblem(o.By) != "" {
		o.By = ""
	}
	return o
}

// linkProblem allows visible ASCII only, so that a link reads the same in a terminal, a log and
// a browser. Browsers read a backslash as a slash, and package url does not.
func linkProblem(link string) string {
	isForbidden := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"<>\`, r) }
	switch {
	case link == "":
		return ""
	case len(link) > MaxLink:
		return fmt.Sprintf("has %d bytes, and must have at most %d", len(link), MaxLink)
	case strings.ContainsFunc(link, isForbidden):
		return `must be ASCII without spaces and without "<>\; write other characters in percent-encoding`
	}
	u, err := url.Parse(link)
	switch {
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return "must be an http or https URL, for example https://ci.example.com/runs/42"
	case u.User != nil:
		return "must not contain a user name or password"
	}
	return ""
}

func startedByProblem(by string) string {
	switch {
	case len(by) > MaxName:
		return fmt.Sprintf("has %d bytes, and must have at most %d", len(by), MaxName)
	case !utf8.ValidString(by), strings.ContainsFunc(by, func(r rune) bool { return !unicode.IsGraphic(r) }):
		return "must be one line of visible UTF-8 text"
	}
	return ""
}

// Limits of a request. The command, the sidecar and the authority all check them, so that a request
// which cannot succeed is refused where it begins. Lengths of texts are in bytes.
const (
	MaxScopes = 64
	MaxName   = 200
	MaxReason = 500
)

// Misleading reports whether a name must not have the character, because it ends a line or changes
// the direction of the text around it.
func Misleading(r rune) bool { return unicode.In(r, unicode.Zl, unicode.Zp, unicode.Bidi_Control) }

// MaxWait bounds the wait of a request. The policy of a scope may allow less.
const MaxWait = 7 * 24 * time.Hour

// PartOf reports whether one operation is another one, or a part of it:
// build-7/test is a part of build-7. A part never waits for the whole, which does
// not end before it; two parts of one whole wait for each other like unrelated operations.
func PartOf(lineage, whole string) bool {
	rest, ok := strings.CutPrefix(lineage, whole)
	if !ok || whole == "" {
		return false
	}
	return rest == "" || rest[0] == '/'
}

// Wholes lists an operation and everything that it is a part of: none of them ends
// before it does.
func Wholes(lineage string) []string {
	var out []string
	for lineage != "" {
		out = append(out, lineage)
		lastSlash := strings.LastIndexByte(lineage, '/')
		lineage = lineage[:max(lastSlash, 0)]
	}
	return out
}

// MaxKnown bounds the leases and requests that a node names when it fetches its set. A request that waits counts
// together with the ids of its leases.
const MaxKnown = 20_000
