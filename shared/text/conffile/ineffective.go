package conffile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/host/sdnotify"
	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
)

// IneffectiveWarning is the message with which a daemon logs settings that have no effect.
const IneffectiveWarning = "a setting cannot work as it is written"

// ReportIneffective is how `check-config` ends for such settings: it returns them as its error. Where
// systemd runs it before a start or a reload, it only prints them, so that the daemon still starts.
func ReportIneffective(settings error, environ []string, stderr io.Writer) error {
	if settings == nil || !sdnotify.IsUnitCommand(environ) {
		return settings
	}
	_, err := fmt.Fprintf(stderr, "warning: %s:\n%v\n", IneffectiveWarning, settings)
	return err
}

// AddUnset notes a 0 or an empty list that the program reads as "not set".
func (p *Problems) AddUnset(path, value, advice string) { p.Add(path, newUnsetError(value, advice)) }

func newUnsetError(value, advice string) error {
	return errors.New(value + `: has no effect, because it is read as "not set"; ` + cmp.Or(advice, "remove the key, or give a value above 0"))
}

var shellVariable = lazyregexp.New(`\$\{\w+(:?[-?=][^}]*)?\}`)

// freeTextPath matches the keys whose text is only shown, or can be read by a shell.
var freeTextPath = lazyregexp.New(`\.(why|note|source|command\[[1-9]\d*\])$`)

// findIneffective reports the values of the file whose problem the decoded configuration does not show.
// An entry of a list has no defaults, so a 0 that was typed there looks like a key that was left out.
func (s *source) findIneffective(src Sources) {
	found := source{name: s.name}
	for path, f := range s.fields {
		switch inList := strings.Contains(path, "["); {
		case inList && !f.isPointer && f.isZeroNumber():
			key := path[strings.LastIndexByte(path, '.')+1:]
			found.addProblem(f.line, path, newUnsetError(f.value.Value, src.ZeroAdvice[key]))
		case f.want.Kind() == reflect.String && shellVariable().MatchString(f.value.Value) && !freeTextPath().MatchString(path):
			text := "has a ${...}, which is not expanded; write the value" // the value may be a secret
			if !inList {
				text += ", or set the environment variable of the key"
			}
			found.addProblem(f.line, path, errors.New(text))
		}
	}
	src.Ineffective.errs = append(src.Ineffective.errs, found.sortedProblems()...)
}

func (f field) isZeroNumber() bool {
	if f.value.Kind != yaml.ScalarNode || f.value.ShortTag() == "!!null" {
		return false
	}
	if f.want == durationType {
		d, err := decodeDurationHook(reflect.TypeFor[string](), durationType, f.value.Value)
		return err == nil && reflect.ValueOf(d).IsZero()
	}
	var n float64
	return isIntegerType(f.want) && f.value.Decode(&n) == nil && n == 0
}
