package story

import (
	"reflect"
	"slices"
	"time"
)

// Shrink returns a short story for which fails still reports true. It removes lines and options, and
// rounds times.
func Shrink(s Story, fails func(Story) bool) Story {
	k := shrinker{best: s, fails: fails}
	for before := ""; before != k.best.String(); {
		before = k.best.String()
		k.removeLines()
		for i := range k.best {
			k.closeGap(i)
			k.simplifyOptions(i)
		}
	}
	return k.best
}

type shrinker struct {
	best  Story
	fails func(Story) bool
}

// keepIfFailing keeps a story that still fails.
func (k *shrinker) keepIfFailing(s Story) bool {
	if !k.fails(s) {
		return false
	}
	k.best = s
	return true
}

// removeLines tries ever smaller runs of lines, from the end.
func (k *shrinker) removeLines() {
	for size := (len(k.best) + 1) / 2; size > 0; size /= 2 {
		for end := len(k.best); end > 0; end -= size {
			k.keepIfFailing(slices.Concat(k.best[:max(end-size, 0)], k.best[end:]))
		}
	}
}

// closeGap moves line i and all later ones to an earlier, round time.
func (k *shrinker) closeGap(i int) {
	if i == 0 {
		return
	}
	before, at := k.best[i-1].At, k.best[i].At
	for _, to := range []time.Duration{before + time.Second, (before + at) / 2, at} {
		to = to.Truncate(time.Second)
		if to <= before || to >= at {
			continue
		}
		s := slices.Clone(k.best)
		for j := i; j < len(s); j++ {
			s[j].At -= at - to
		}
		if k.keepIfFailing(s) {
			return
		}
	}
}

func (k *shrinker) simplifyOptions(i int) {
	for f := 1; f < reflect.TypeOf(k.best[i].Do).NumField(); f++ {
		for _, value := range listSimplerValues(reflect.ValueOf(k.best[i].Do).Field(f)) {
			s := slices.Clone(k.best)
			s[i].Do = withField(s[i].Do, f, value)
			if k.keepIfFailing(s) {
				break
			}
		}
	}
}

// listSimplerValues lists what could stand for the value of an option, the simplest first.
func listSimplerValues(v reflect.Value) []reflect.Value {
	if v.IsZero() {
		return nil
	}
	out := []reflect.Value{reflect.Zero(v.Type())}
	switch value := v.Interface().(type) {
	case time.Duration:
		if round := value.Round(time.Second); round != value {
			out = append(out, reflect.ValueOf(round))
		}
	case int:
		out = append(out, reflect.ValueOf(value/2))
	case []string:
		if len(value) > 1 {
			out = append(out, reflect.ValueOf(value[:1]), reflect.ValueOf(value[1:]))
		}
	}
	return out
}

// withField returns a copy of a verb with another value in one field.
func withField(verb Verb, field int, value reflect.Value) Verb {
	v := reflect.New(reflect.TypeOf(verb)).Elem()
	v.Set(reflect.ValueOf(verb))
	v.Field(field).Set(value)
	return v.Interface()
}
