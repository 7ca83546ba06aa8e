package timetext

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// timeParts holds the parts of a time, in whatever order they came.
type timeParts struct {
	way direction

	clock       *time.Duration // since 00:00 on the wall clock
	midnight    bool           // the word, which does not say to which day it belongs
	relativeDay string         // yesterday, today or tomorrow
	weekday     *time.Weekday
	other       bool // "next" or "last" stood before the weekday
	year        int
	month       time.Month
	day         int
	zone        string
}

const (
	months   = `(jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)\.?`
	weekdays = `(mon(?:day)?|tue(?:s|sday)?|wed(?:nesday)?|thu(?:rs?|rsday)?|fri(?:day)?|sat(?:urday)?|sun(?:day)?)\.?`
	ordinal  = `(\d\d?)(?:st|nd|rd|th|\.)?`
	years    = `(19[7-9]\d|20\d\d)`
	offsets  = `[+-]\d\d?(?::?\d\d)?`
	wordEnd  = `(?:,? |,|$)`
)

// timePartParsers returns a pattern for each part, and the method that parses what it matches. They are not
// compiled at the start of a program, because most commands never read a time.
func timePartParsers() []partParser {
	of := func(pattern string, take func(*timeParts, []string) error) partParser {
		return partParser{regexp.MustCompile(`(?i)^` + pattern), take}
	}
	return []partParser{
		of(`(?:at|on|the) `, func(*timeParts, []string) error { return nil }),
		of(`(\d{4})[-/.](\d\d?)[-/.](\d\d?)(?:T|`+wordEnd+`)`, (*timeParts).parseYearFirstDate),
		of(`(\d\d?)[-/.](\d\d?)[-/.](\d{4})`+wordEnd, (*timeParts).parseYearLastDate),
		of(ordinal+`(?: of |[ -]?)`+months+`(?:-`+years+`)?`+wordEnd, func(s *timeParts, m []string) error { return s.parseNamedMonthDate(m[2], m[1], m[3]) }),
		of(months+` ?`+ordinal+wordEnd, func(s *timeParts, m []string) error { return s.parseNamedMonthDate(m[1], m[2], "") }),
		of(years+wordEnd, func(s *timeParts, m []string) error { return setOnce(&s.year, atoiOrZero(m[1])) }),
		of(`(\d\d?)(?:[:.](\d\d)(?::(\d\d))?)? ?([ap])\.?m\.?`+wordEnd, (*timeParts).parse12HourClock),
		of(`(\d\d?):(\d\d)(?::(\d\d(?:\.\d{1,9})?))?(z|`+offsets+`)?`+wordEnd, (*timeParts).parse24HourClock),
		of(`(?:12 )?(noon|midday|midnight)`+wordEnd, (*timeParts).parseNoonOrMidnight),
		of(`(yesterday|today|tomorrow)`+wordEnd, (*timeParts).parseRelativeDay),
		of(`(?:(next|last) )?`+weekdays+wordEnd, (*timeParts).parseWeekday),
		of(`\(?((?:utc|gmt)?`+offsets+`|[a-z]+(?:/[\w+-]+)+|[a-z]{1,5})\)?`+wordEnd, func(s *timeParts, m []string) error { return setOnce(&s.zone, m[1]) }),
	}
}

type partParser struct {
	pattern *regexp.Regexp
	parse   func(s *timeParts, match []string) error
}

// errMisplaced says that a part was given before, or is out of its range.
var errMisplaced = errors.New("misplaced")

func (s *timeParts) parseParts(phrase string) error {
	all := timePartParsers()
	for rest := phrase; rest != ""; {
		word, _, _ := strings.Cut(rest, " ")
		err := errMisplaced
		for _, f := range all {
			if match := f.pattern.FindStringSubmatch(rest); match != nil {
				word = strings.TrimRight(match[0], ", ")
				rest = rest[len(match[0]):]
				err = f.parse(s, match)
				break
			}
		}
		if errors.Is(err, errMisplaced) && word == phrase {
			return s.way.errorWithHelp("")
		} else if errors.Is(err, errMisplaced) {
			return s.way.errorWithHelp("%q is not understood here", word)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// setOnce sets a field that is still empty, and fails for a second value.
func setOnce[T comparable](place *T, value T) error {
	var none T
	if *place != none && value != none {
		return errMisplaced
	}
	*place = cmp.Or(value, *place)
	return nil
}

// atoiOrZero reads digits that a pattern has matched. No digits are 0.
func atoiOrZero(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

func (s *timeParts) setDate(year, month, day int) error {
	if month < 1 || month > 12 || day < 1 || s.relativeDay != "" {
		return errMisplaced
	}
	return cmp.Or(setOnce(&s.year, year), setOnce(&s.month, time.Month(month)), setOnce(&s.day, day))
}

func (s *timeParts) parseYearFirstDate(m []string) error {
	return s.setDate(max(1, atoiOrZero(m[1])), atoiOrZero(m[2]), atoiOrZero(m[3]))
}

// parseYearLastDate reads day and month in the only order that gives a date.
func (s *timeParts) parseYearLastDate(m []string) error {
	first := atoiOrZero(m[1])
	second := atoiOrZero(m[2])
	year := max(1, atoiOrZero(m[3]))
	if first != second && min(first, second) >= 1 && max(first, second) <= 12 {
		reading := func(month, day int) string {
			return fmt.Sprintf("%d %s (%04d-%02d-%02d)", day, time.Month(month), year, month, day)
		}
		return ambiguityError(reading(second, first), reading(first, second))
	}
	return s.setDate(year, min(first, second), max(first, second))
}

func ambiguityError(readings ...string) error {
	return fmt.Errorf("can mean %s: write one of them", strings.Join(readings, " or "))
}

func (s *timeParts) parseNamedMonthDate(month, day, year string) error {
	at := strings.Index("jan feb mar apr may jun jul aug sep oct nov dec", strings.ToLower(month)[:3])
	return s.setDate(atoiOrZero(year), 1+at/4, atoiOrZero(day))
}

func (s *timeParts) parse12HourClock(m []string) error {
	hour := atoiOrZero(m[1])
	if hour < 1 || hour > 12 {
		return errMisplaced
	}
	hour %= 12
	if strings.EqualFold(m[4], "p") {
		hour += 12
	}
	return s.parse24HourClock([]string{m[0], strconv.Itoa(hour), m[2], m[3], ""})
}

func (s *timeParts) parse24HourClock(m []string) error {
	seconds, _ := time.ParseDuration("0" + m[3] + "s")
	clock := time.Duration(atoiOrZero(m[1]))*time.Hour + time.Duration(atoiOrZero(m[2]))*time.Minute + seconds
	if clock > day || atoiOrZero(m[2]) > 59 || seconds >= time.Minute {
		return errMisplaced
	}
	return cmp.Or(setOnce(&s.clock, &clock), setOnce(&s.zone, m[4]))
}

func (s *timeParts) parseNoonOrMidnight(m []string) error {
	clock := 12 * time.Hour
	s.midnight = strings.EqualFold(m[1], "midnight")
	if s.midnight {
		clock = 0
	}
	return setOnce(&s.clock, &clock)
}

func (s *timeParts) parseRelativeDay(m []string) error {
	word := strings.ToLower(m[1])
	if s.month != 0 || word == "tomorrow" && s.way == backward || word == "yesterday" && s.way == forward {
		return errMisplaced
	}
	return setOnce(&s.relativeDay, word)
}

func (s *timeParts) parseWeekday(m []string) error {
	s.other = m[1] != ""
	if s.other && strings.EqualFold(m[1], "next") != (s.way == forward) {
		return errMisplaced
	}
	weekday := time.Weekday(strings.Index("sun mon tue wed thu fri sat", strings.ToLower(m[2])[:3]) / 4)
	return setOnce(&s.weekday, &weekday)
}
