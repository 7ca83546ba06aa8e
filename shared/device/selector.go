package device

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"
)

// maxSelector is above the length of the longest Labels.
const maxSelector = 10_000 // bytes

const allowedForms = "must read name=value, name!=value, name in (a,b), name notin (a,b), name or !name, for example model=pixel8"

// Selector selects devices by their labels, as a label selector of Kubernetes does: "!broken,model in (a,b),os=14".
// It has the spelling that ParseSelector returns. Labels are also a Selector, and the empty one matches every device.
type Selector string

// Requirement is the part of a Selector that is about one label.
type Requirement struct {
	Name string
	// Negated inverts the result. So a device without the label matches != and notin.
	Negated bool

	values string // between commas; empty: any value
	isSet  bool   // written with in or notin
}

// ParseSelector reads one or more requirements, with commas between them. It fails with *InvalidError.
//
// A value can begin with =, so it reads "a==b" as the value "=b". See Selector.ResolveDoubleEquals.
func ParseSelector(text string) (Selector, error) {
	var all []Requirement
	for more := true; more; {
		var term string
		term, text, more = cutTerm(text)
		r, ok := readRequirement(term)
		if !ok {
			return "", &InvalidError{term, allowedForms}
		}
		r.values = sortValues(r.values, r.isSet)
		if err := r.checkBeside(all); err != nil {
			return "", err
		}
		all = append(all, r)
	}
	s := joinRequirements(all)
	if len(s) > maxSelector {
		return "", &InvalidError{string(s), fmt.Sprintf("a selector must have at most %d bytes", maxSelector)}
	}
	return s, nil
}

// cutTerm cuts text after its first requirement. Only a set has commas in it. Any other value ends at the
// next comma, whatever parentheses it has.
func cutTerm(text string) (term, rest string, found bool) {
	first := strings.IndexAny(text, "=,(")
	if first < 0 || text[first] != '(' {
		return strings.Cut(text, ",")
	}
	depth := 0
	for i, c := range text {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && depth == 0:
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// readRequirement checks only the form of a term, and not its name or values.
func readRequirement(term string) (r Requirement, ok bool) {
	term, r.Negated = strings.CutPrefix(strings.TrimSpace(term), "!")
	term = strings.TrimSpace(term)
	end := strings.IndexFunc(term, func(c rune) bool { return strings.ContainsRune("=!(<>", c) || unicode.IsSpace(c) })
	if end < 0 {
		r.Name = term
		return r, term != ""
	}
	if r.Negated { // only a bare name can follow a !
		return r, false
	}
	r.Name = term[:end]
	rest := strings.TrimSpace(term[end:])
	if strings.HasPrefix(rest, "=") || strings.HasPrefix(rest, "!=") {
		rest, r.Negated = strings.CutPrefix(rest, "!")
		r.values = strings.TrimSpace(rest[1:])
		return r, r.values != ""
	}
	operator, set, _ := strings.Cut(rest, "(")
	operator = strings.TrimSpace(operator)
	set, isClosed := strings.CutSuffix(set, ")")
	r.Negated = operator == "notin"
	r.values = strings.TrimSpace(set)
	r.isSet = true
	isKnown := operator == "in" || operator == "notin"
	return r, isKnown && isClosed && r.values != ""
}

// sortValues gives a set one spelling.
func sortValues(values string, isSet bool) string {
	if !isSet {
		return values
	}
	each := strings.Split(values, ",")
	for i, value := range each {
		each[i] = strings.TrimSpace(value)
	}
	slices.Sort(each)
	return strings.Join(slices.Compact(each), ",")
}

// checkBeside validates r as a further requirement of a selector.
func (r Requirement) checkBeside(others []Requirement) error {
	repeatsName := func(other Requirement) bool { return other.Name == r.Name && other.isEquality() }
	switch {
	case len(others) == maxLabels:
		return &InvalidError{r.String(), allowedCount()}
	case !validName().MatchString(r.Name):
		return &InvalidError{r.String(), allowedName}
	case r.isEquality() && slices.ContainsFunc(others, repeatsName):
		return &InvalidError{r.String(), nameTwice + "; for any of several values write " + r.Name + " in (a,b)"}
	case r.isSet && r.values == "":
		return &InvalidError{r.String(), allowedValue()}
	}
	for value := range r.Values() {
		if !isValidValue(value) {
			return &InvalidError{r.String(), allowedValue()}
		}
		if r.isSet && !hasBalancedParentheses(value) {
			return &InvalidError{r.String(), "a value in a set must close each parenthesis that it opens; write it with = or != instead"}
		}
	}
	return nil
}

func hasBalancedParentheses(value string) bool {
	depth := 0
	for _, c := range value {
		switch c {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth < 0 {
			return false
		}
	}
	return depth == 0
}

func joinRequirements(all []Requirement) Selector {
	slices.SortFunc(all, func(a, b Requirement) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.String(), b.String()))
	})
	var terms []string
	for _, r := range all {
		terms = append(terms, r.String())
	}
	return Selector(strings.Join(slices.Compact(terms), ","))
}

// String returns r as a Selector spells it.
func (r Requirement) String() string {
	switch {
	case r.isSet && r.Negated:
		return r.Name + " notin (" + r.values + ")"
	case r.isSet:
		return r.Name + " in (" + r.values + ")"
	case r.values == "" && r.Negated:
		return "!" + r.Name
	case r.values == "":
		return r.Name
	case r.Negated:
		return r.Name + "!=" + r.values
	}
	return r.Name + "=" + r.values
}

// Values yields the values that r names. It yields none if r is only about the existence of a label.
func (r Requirement) Values() iter.Seq[string] {
	return func(yield func(string) bool) {
		if r.values == "" {
			return
		}
		for value := range strings.SplitSeq(r.values, ",") {
			if !yield(value) {
				return
			}
		}
	}
}

func (r Requirement) isEquality() bool { return !r.Negated && !r.isSet && r.values != "" }

func (r Requirement) isMetBy(l Labels) bool {
	has := l.Value(r.Name)
	if r.values == "" {
		return (has != "") != r.Negated
	}
	for value := range r.Values() {
		if value == has {
			return !r.Negated
		}
	}
	return r.Negated
}

// Requirements yields the requirements in the order of their names. A term that this release cannot read
// becomes a requirement that no device meets, so a selector of a later release is never taken for a wider one.
func (s Selector) Requirements() iter.Seq[Requirement] {
	return func(yield func(Requirement) bool) {
		for text, more := string(s), s != ""; more; {
			var term string
			term, text, more = cutTerm(text)
			r, ok := readRequirement(term)
			if !ok {
				r = Requirement{Name: term}
			}
			if !yield(r) {
				return
			}
		}
	}
}

// Matches reports whether labels meet every requirement.
func (s Selector) Matches(l Labels) bool {
	for r := range s.Requirements() {
		if !r.isMetBy(l) {
			return false
		}
	}
	return true
}

// HasOnlyEqualities reports whether s means the same as Labels(s).
func (s Selector) HasOnlyEqualities() bool {
	for r := range s.Requirements() {
		if !r.isEquality() {
			return false
		}
	}
	return true
}

// ResolveDoubleEquals turns each name==value into name=value, unless keepsSign says that devices have values
// of that name which begin with =. It fails with *InvalidError.
func (s Selector) ResolveDoubleEquals(keepsSign func(name string) bool) (Selector, error) {
	all := slices.Collect(s.Requirements())
	for i, r := range all {
		value, hasSign := strings.CutPrefix(r.values, "=")
		if !r.isEquality() || !hasSign || keepsSign(r.Name) {
			continue
		}
		if value == "" {
			return "", &InvalidError{r.String(), allowedValue()}
		}
		all[i].values = strings.TrimSpace(value)
	}
	return joinRequirements(all), nil
}

// CutTenant splits a selector such as "acme/model=pixel8". One without a tenant has only labels.
func CutTenant(selector string) (tenant, labels string) {
	tenant, labels, found := strings.Cut(selector, "/")
	if !found || strings.ContainsAny(tenant, "=(") { // a value can have a slash
		return "", selector
	}
	return tenant, labels
}
