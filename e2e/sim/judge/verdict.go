package judge

import "fmt"

// Verdict is the first promise that a history has broken. The zero value says that all were kept.
type Verdict struct {
	Promise string // I5, for example
	How     string
	format  string // of How
}

// Broken reports whether there is one.
func (v Verdict) Broken() bool { return v.Promise != "" }

// String returns the promise and how it was broken.
func (v Verdict) String() string { return v.Promise + ": " + v.How }

// Like reports whether two histories break a promise in the same way, whatever the names and numbers.
func (v Verdict) Like(other Verdict) bool {
	isSameKind := v.Promise == other.Promise && v.format == other.format
	return isSameKind && (v.Promise != "panic" || v.How == other.How)
}

// Break records a broken guarantee, unless an earlier one is recorded.
func (v *Verdict) Break(guarantee, format string, args ...any) {
	if !v.Broken() {
		*v = Verdict{guarantee, fmt.Sprintf(format, args...), format}
	}
}
