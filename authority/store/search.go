package store

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// MaxSearch bounds the text of a search, in bytes. The link of a job is the longest text that can be found.
const MaxSearch = lease.MaxLink

// Search is the matcher of every search field. A row matches if one of its texts contains what the user has typed.
// Case does not matter, and * stands for any run of characters. A holder can be typed as any page or command prints it.
//
// The zero Search matches everything. Package listsql translates a Search to SQL.
type Search struct {
	// Terms are the ways to read the text. A row must match one of them.
	Terms []SearchTerm
}

// SearchTerm is one way to read the text of a search.
type SearchTerm struct {
	Pattern         string // for scope.Match, folded by Fold
	OnlyShared      bool
	OnlyDelegations bool
}

// What pages and commands print around a holder. Each matches a folded text.
var (
	detailsAfterHolder = regexp.MustCompile(`,? \(?(started by |ci job\b|kept by |kept until ).*`)
	labelBeforeName    = regexp.MustCompile(`^(started by|ci job of|kept by) `)
	detailsAfterName   = regexp.MustCompile(`(, https?://| until ).*`)
)

// ParseSearch reads what a user has typed. The text as it is stays a term, because a name can contain any of the words
// that pages print around it.
func ParseSearch(text string) Search {
	if text == "" {
		return Search{}
	}
	var s Search
	s.addTerm(SearchTerm{}, text)
	if pattern, err := scope.ParsePattern(text); err == nil {
		s.addTerm(SearchTerm{}, pattern.String())
	}
	unescaped := safetext.Unescape(text)
	s.addName(SearchTerm{}, unescaped)
	printed, _ := usertext.Unquote(unescaped)
	s.addName(parsePrintedHolder(Fold(printed)))
	return s
}

// addName also adds "run:web-7" for "run web-7".
func (s *Search) addName(term SearchTerm, name string) {
	s.addTerm(term, name)
	if strings.Contains(name, " ") {
		s.addTerm(term, usertext.Holder(name))
	}
}

// parsePrintedHolder returns the name in a folded text, and what the words around it require of a row.
func parsePrintedHolder(text string) (term SearchTerm, name string) {
	if label := labelBeforeName.FindString(text); label != "" {
		return term, detailsAfterName.ReplaceAllString(text[len(label):], "")
	}
	name = detailsAfterHolder.ReplaceAllString(text, "")
	if name == "a delegation" {
		return SearchTerm{OnlyDelegations: true}, "*"
	}
	if name == "shared" {
		return SearchTerm{OnlyShared: true}, "*"
	}
	name, term.OnlyDelegations = strings.CutPrefix(name, "delegated to ")
	name, term.OnlyShared = strings.CutSuffix(name, lease.MarkShared("", true))
	return term, name
}

func (s *Search) addTerm(term SearchTerm, text string) {
	term.Pattern = "*" + Fold(strings.Trim(text, "*")) + "*"
	if text != "" && !slices.Contains(s.Terms, term) {
		s.Terms = append(s.Terms, term)
	}
}

// MatchesText reports whether s matches one of the texts of a row that is no job, such as a scope or a node.
func (s Search) MatchesText(texts ...string) bool {
	return s.MatchesJob(lease.Holder{}, lease.Origin{}, false, texts...)
}

// MatchesLease reports whether s matches the job, the scope, the node, the id or the operation of l, or the job that has made a keep.
func (s Search) MatchesLease(l *lease.Lease) bool {
	return len(s.Terms) == 0 || s.MatchesJob(l.Holder, l.Origin, l.IsShared(), l.Scope.String(), l.Node, l.ID, l.KeptBy().String(), string(l.Operation()))
}

// MatchesWaiter reports whether s matches the job, the node, the id or the operation of w, or the given one of its scopes.
func (s Search) MatchesWaiter(w *waitqueue.Waiter, in scope.Scope) bool {
	return len(s.Terms) == 0 || s.MatchesJob(w.Holder, w.Origin, w.Options.Shared, in.String(), w.Node, w.ID, string(w.Operation))
}

// MatchesJob reports whether s matches the holder or the origin of a job, or one of the further texts.
func (s Search) MatchesJob(h lease.Holder, o lease.Origin, isShared bool, further ...string) bool {
	if len(s.Terms) == 0 {
		return true
	}
	for _, term := range s.Terms {
		lacksMode := term.OnlyShared && !isShared
		lacksKind := term.OnlyDelegations && h.Kind != lease.HolderDelegation
		if lacksMode || lacksKind {
			continue
		}
		if term.matchesAny(further...) {
			return true
		}
		if h.Kind != "" && term.matchesAny(string(h.Kind)+":"+h.ID, o.By, o.Link) {
			return true
		}
	}
	return false
}

func (t SearchTerm) matchesAny(texts ...string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return scope.Match(t.Pattern, Fold(text)) })
}

// Fold returns the same text for all texts that differ only in case.
func Fold(text string) string { return strings.Map(foldRune, text) }

func foldRune(r rune) rune {
	if r < utf8.RuneSelf {
		return unicode.ToLower(r)
	}
	folded := r
	for _, other := range OtherCases(r) {
		folded = max(folded, other)
	}
	return folded
}

// OtherCases returns the other forms of a letter outside of ASCII, such as Ö for ö. The databases agree only on the case
// of A to Z, so a query must name these. The Kelvin sign is no form of k.
func OtherCases(r rune) (others []rune) {
	if r < utf8.RuneSelf {
		return nil
	}
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		if other >= utf8.RuneSelf {
			others = append(others, other)
		}
	}
	return others
}
