package workflowgroup

import (
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
)

// knownCredential matches credentials that say what they are: PEM, JSON web tokens,
// passwords in addresses, and tokens of providers with a prefix of their own.
var knownCredential = lazyregexp.New(strings.Join([]string{
	`-----BEGIN `,
	`eyJ[\w-]{8,}\.[\w-]{8,}`,
	`://[^/\s]*:[^/\s]*@`,
	`(?:^|[^A-Za-z0-9])(?:` + strings.Join([]string{
		`gh[oprsu]_\w{16}`, `github_pat_\w{16}`, `gl[a-z]{2,5}-[\w-]{20}`, `xox[a-z]-[\w-]{10}`, `xapp-[\w-]{10}`,
		`A(?:KI|SI|RO|ID)A[A-Z0-9]{16}`, `AIza[\w-]{35}`, `ya29\.[\w-]{16}`, `[rs]k_(?:live|test)_\w{16}`, `sk-[\w-]{32}`,
		`npm_[A-Za-z0-9]{36}`, `pypi-AgE`, `hv[brs]\.[\w-]{16}`, `do[opr]_v1_\w{16}`, `dckr_[a-z]{3}_[\w-]{16}`,
		`SG\.[\w-]{16}`, `shp[a-z]{2}_\w{16}`, `glsa_\w{16}`, `ATATT3\w{8}`, `AGE-SECRET-KEY-`,
	}, "|") + `)`,
}, "|"))

// longToken matches what a long random text could be, in any of the usual encodings.
var longToken = lazyregexp.New(`[\w-]{24,}`)

func looksLikeCredential(t Type, v string) bool {
	return t.impliesSecret() || knownCredential().MatchString(v) || slices.ContainsFunc(longToken().FindAllString(v, -1), func(text string) bool {
		return looksRandom(text) && !isPublicIdentifier(t, text)
	})
}

// impliesSecret reports whether the type itself says that its values are secrets.
func (t Type) impliesSecret() bool {
	words := strings.Split(string(t), "-")
	return slices.ContainsFunc([]string{"secret", "password", "passwd", "credential", "credentials", "token", "apikey"}, func(w string) bool {
		return slices.Contains(words, w)
	})
}

// looksRandom reports whether letters, capitals and digits change so often that
// nobody has written the text. Words change seldom, also joined and with a number
// behind them.
func looksRandom(text string) bool {
	changes, digits := 0, 0
	for i := range len(text) {
		c := charClass(text[i])
		if c == '0' {
			digits++
		}
		if i > 0 && c != '-' && charClass(text[i-1]) != '-' && charClass(text[i-1]) != c {
			changes++
		}
	}
	return digits >= 2 && 10*changes >= 3*len(text)
}

func charClass(c byte) byte {
	switch {
	case c >= 'a' && c <= 'z':
		return 'a'
	case c >= 'A' && c <= 'Z':
		return 'A'
	case c >= '0' && c <= '9':
		return '0'
	}
	return '-'
}

// uuidPattern is random by design, and no secret.
var uuidPattern = lazyregexp.New(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)

// isPublicIdentifier reports whether a random text is one that is no secret: a ULID, a
// UUID, or a hash of git or an image where one is expected. Branches of merge
// queues end in one.
func isPublicIdentifier(t Type, text string) bool {
	if _, err := ulid.ParseStrict(text); err == nil || uuidPattern().MatchString(text) {
		return true
	}
	at := strings.LastIndexByte(text, '-') + 1
	digest := len(text[at:]) == 40 || len(text[at:]) == 64
	return digest && (t == Branch || t == Commit || t == Digest) && !strings.ContainsFunc(text[at:], func(r rune) bool {
		return !strings.ContainsRune("0123456789abcdefABCDEF", r)
	}) && !looksRandom(text[:at])
}
