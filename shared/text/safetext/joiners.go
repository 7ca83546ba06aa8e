package safetext

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Some hidden characters belong to the spelling of a word or an emoji. In those places they change how their
// neighbours are drawn, and cannot act. See Unicode's UAX #31, "Layout and Format Control Characters", and UTS #51.
const (
	nonJoiner     = '\u200c'
	joiner        = '\u200d'
	textSelector  = '\ufe0e'
	emojiSelector = '\ufe0f'
	keycap        = '\u20e3'
	blackFlag     = "\U0001f3f4"
)

// listRegionFlags returns the flags of England, Scotland and Wales. Any other tag characters could carry a hidden text.
func listRegionFlags() []string {
	return []string{
		blackFlag + "\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f",
		blackFlag + "\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f",
		blackFlag + "\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f",
	}
}

// isPartOfSpelling reports whether the hidden character r belongs to the word or the emoji around it.
func isPartOfSpelling(before string, r rune, after string) bool {
	previous, _ := utf8.DecodeLastRuneInString(before)
	next, _ := utf8.DecodeRuneInString(after)
	switch {
	case r == nonJoiner || r == joiner:
		isInWord := isJoiningLetter(previous) || isJoiningLetter(next)
		isInEmoji := r == joiner && endsWithEmoji(before) && isSymbol(next)
		return isInWord || isInEmoji
	case r == emojiSelector || r == textSelector:
		return isSymbol(previous) || next == keycap
	case unicode.Is(unicode.Variation_Selector, r):
		return unicode.In(previous, unicode.Han, unicode.Mongolian) && !Hidden(previous)
	}
	return isInRegionFlag(before, r, after)
}

// isJoiningLetter reports whether r is of a script whose spelling uses the joiner or the non-joiner.
func isJoiningLetter(r rune) bool {
	return !Hidden(r) && unicode.In(r,
		unicode.Arabic, unicode.Syriac, unicode.Nko, unicode.Mongolian, unicode.Devanagari, unicode.Bengali, unicode.Gurmukhi,
		unicode.Gujarati, unicode.Oriya, unicode.Tamil, unicode.Telugu, unicode.Kannada, unicode.Malayalam, unicode.Sinhala,
		unicode.Tibetan, unicode.Myanmar, unicode.Khmer)
}

// isSymbol reports whether r can be a part of an emoji. Skin tones are of the category Sk, and some arrows of Sm.
func isSymbol(r rune) bool {
	if r < utf8.RuneSelf || r == utf8.RuneError || Hidden(r) {
		return false
	}
	return unicode.In(r, unicode.So, unicode.Sk, unicode.Sm) || strings.ContainsRune("‼⁉ℹ〰〽", r)
}

func endsWithEmoji(text string) bool {
	last, _ := utf8.DecodeLastRuneInString(strings.TrimSuffix(text, string(emojiSelector)))
	return isSymbol(last)
}

func isInRegionFlag(before string, r rune, after string) bool {
	for _, flag := range listRegionFlags() {
		for at, tag := range flag {
			if tag == r && strings.HasSuffix(before, flag[:at]) && strings.HasPrefix(after, flag[at+utf8.RuneLen(r):]) {
				return true
			}
		}
	}
	return false
}
