package moment

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// saying holds the parts of a time, in whatever order they came.
type saying struct {
	way direction

	clock    *time.Duration // since 00:00 on the face of the clock
	midnight bool           // the word, which does not say to which day it belongs
	near     string         // yesterday, today or tomorrow
	weekday  *time.Weekday
	other    bool // "next" or "last" stood before the weekday
	year     int
	month    time.Month
	day      int
	zone     string
}

const (
	months   = `(jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)\.?`
	weekdays = `(mon(?:day)?|tue(?:s|sday)?|wed(?:nesday)?|thu(?:rs?|rsday)?|fri(?:day)?|sat(?:urday)?|sun(?:day)?)\.?`
	ordinal  = `(\d\d?)(?:st|nd|rd|th|\.)?`
	years    = `(19[7-9]\d|20\d\d)`
	offsets  = `[+-]\d\d?(?::?\d\d)?`
	wordEnd  = `(?:,? |,|$)`
)

// forms returns a pattern for each part, and the method that takes what it matches. They are not
// compiled at the start of a program, because most commands never read a time.
func forms() []form {
	of := func(pattern string, take func(*saying, []string) error) form {
		return form{regexp.MustCompile(`(?i)^` + pattern), take}
	}
	return []form{
		of(`(?:at|on|the) `, func(*saying, []string) error { return nil }),
		of(`(\d{4})[-/.](\d\d?)[-/.](\d\d?)(?:T|`+wordEnd+`)`, (*saying).takeYearFirst),
		of(`(\d\d?)[-/.](\d\d?)[-/.](\d{4})`+wordEnd, (*saying).takeYearLast),
		of(ordinal+`(?: of |[ -]?)`+months+`(?:-`+years+`)?`+wordEnd, func(s *saying, m []string) error { return s.takeNamed(m[2], m[1], m[3]) }),
		of(months+` ?`+ordinal+wordEnd, func(s *saying, m []string) error { return s.takeNamed(m[1], m[2], "") }),
		of(years+wordEnd, func(s *saying, m []string) error { return put(&s.year, number(m[1])) }),
		of(`(\d\d?)(?:[:.](\d\d)(?::(\d\d))?)? ?([ap])\.?m\.?`+wordEnd, (*saying).takeHalfDay),
		of(`(\d\d?):(\d\d)(?::(\d\d(?:\.\d{1,9})?))?(z|`+offsets+`)?`+wordEnd, (*saying).takeClock),
		of(`(?:12 )?(noon|midday|midnight)`+wordEnd, (*saying).takeNoon),
		of(`(yesterday|today|tomorrow)`+wordEnd, (*saying).takeNear),
		of(`(?:(next|last) )?`+weekdays+wordEnd, (*saying).takeWeekday),
		of(`\(?((?:utc|gmt)?`+offsets+`|[a-z]+(?:/[\w+-]+)+|[a-z]{1,5})\)?`+wordEnd, func(s *saying, m []string) error { return put(&s.zone, m[1]) }),
	}
}

type form struct {
	pattern *regexp.Regexp
	take    func(s *saying, match []string) error
}

// errMisplaced says that a part was given before, or is out of its range.
var errMisplaced = errors.New("misplaced")

// take reads all parts of a phrase.
func (s *saying) take(phrase string) error {
	all := forms()
	for rest := phrase; rest != ""; {
		word, _, _ := strings.Cut(rest, " ")
		err := errMisplaced
		for _, f := range all {
			if match := f.pattern.FindStringSubmatch(rest); match != nil {
				word, rest, err = strings.TrimRight(match[0], ", "), rest[len(match[0]):], f.take(s, match)
				break
			}
		}
		if errors.Is(err, errMisplaced) && word == phrase {
			return s.way.refuse("")
		} else if errors.Is(err, errMisplaced) {
			return s.way.refuse("%q is not understood here", word)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// put fills a place that is still empty.
func put[T comparable](place *T, value T) error {
	var none T
	if *place != none && value != none {
		return errMisplaced
	}
	*place = cmp.Or(value, *place)
	return nil
}

// number reads digits that a pattern has matched. No digits are 0.
func number(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

func (s *saying) takeDate(year, month, day int) error {
	if month < 1 || month > 12 || day < 1 || s.near != "" {
		return errMisplaced
	}
	return cmp.Or(put(&s.year, year), put(&s.month, time.Month(month)), put(&s.day, day))
}

func (s *saying) takeYearFirst(m []string) error {
	return s.takeDate(max(1, number(m[1])), number(m[2]), number(m[3]))
}

// takeYearLast reads day and month in the only order that gives a date.
func (s *saying) takeYearLast(m []string) error {
	first, second, year := number(m[1]), number(m[2]), max(1, number(m[3]))
	if first != second && min(first, second) >= 1 && max(first, second) <= 12 {
		reading := func(month, day int) string {
			return fmt.Sprintf("%d %s (%04d-%02d-%02d)", day, time.Month(month), year, month, day)
		}
		return twoReadings(reading(second, first), reading(first, second))
	}
	return s.takeDate(year, min(first, second), max(first, second))
}

func twoReadings(readings ...string) error {
	return fmt.Errorf("can mean %s: write one of them", strings.Join(readings, " or "))
}

func (s *saying) takeNamed(month, day, year string) error {
	at := strings.Index("jan feb mar apr may jun jul aug sep oct nov dec", strings.ToLower(month)[:3])
	return s.takeDate(number(year), 1+at/4, number(day))
}

func (s *saying) takeHalfDay(m []string) error {
	hour := number(m[1])
	if hour < 1 || hour > 12 {
		return errMisplaced
	}
	if hour %= 12; strings.EqualFold(m[4], "p") {
		hour += 12
	}
	return s.takeClock([]string{m[0], strconv.Itoa(hour), m[2], m[3], ""})
}

func (s *saying) takeClock(m []string) error {
	seconds, _ := time.ParseDuration("0" + m[3] + "s")
	clock := time.Duration(number(m[1]))*time.Hour + time.Duration(number(m[2]))*time.Minute + seconds
	if clock > day || number(m[2]) > 59 || seconds >= time.Minute {
		return errMisplaced
	}
	return cmp.Or(put(&s.clock, &clock), put(&s.zone, m[4]))
}

func (s *saying) takeNoon(m []string) error {
	clock := 12 * time.Hour
	if s.midnight = strings.EqualFold(m[1], "midnight"); s.midnight {
		clock = 0
	}
	return put(&s.clock, &clock)
}

func (s *saying) takeNear(m []string) error {
	word := strings.ToLower(m[1])
	if s.month != 0 || word == "tomorrow" && s.way == backward || word == "yesterday" && s.way == forward {
		return errMisplaced
	}
	return put(&s.near, word)
}

func (s *saying) takeWeekday(m []string) error {
	if s.other = m[1] != ""; s.other && strings.EqualFold(m[1], "next") != (s.way == forward) {
		return errMisplaced
	}
	weekday := time.Weekday(strings.Index("sun mon tue wed thu fri sat", strings.ToLower(m[2])[:3]) / 4)
	return put(&s.weekday, &weekday)
}
