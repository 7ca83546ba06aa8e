package conffile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/textfile"
)

const tag = "config"

// Sources says where values come from; later ones win. Every part is optional.
type Sources struct {
	Path      string         // of the YAML file
	EnvPrefix string         // for example FORGEYARD_AUTHORITY
	Environ   []string       // as os.Environ
	Flags     *pflag.FlagSet // flags that were set and are named like a path, with - for _

	// Ineffective receives the values of the file that are valid and have no effect, such as a 0 that is
	// read as "not set". They are no error of Load, so that a server starts with them.
	Ineffective *Problems
	ZeroAdvice  map[string]string // by key: what to do instead of such a 0
}

// IsEmpty reports whether neither a file nor a variable gives a configuration. Flags are too few to give one.
func (s Sources) IsEmpty() bool {
	hasVariable := s.EnvPrefix != "" && slices.ContainsFunc(s.Environ, func(line string) bool {
		return strings.HasPrefix(line, s.EnvPrefix+"_")
	})
	return s.Path == "" && !hasVariable
}

// OrInstalled adds the file of the package to sources that are empty, if it exists, and says so in notices.
// It never mixes that file with variables, which may describe another installation. Nor does it replace
// an empty --config, which comes from a script whose variable is not set.
func (s Sources) OrInstalled(path string, notices io.Writer) Sources {
	hasFlag := s.Flags != nil && s.Flags.Changed("config")
	if s.Path != "" || hasFlag {
		return s
	}
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) { // Load reports any other error
		return s
	}
	if !s.IsEmpty() {
		fmt.Fprintf(notices, "Not using %s, because a variable %s_* is set. To use both, name the file with -c.\n", path, s.EnvPrefix)
		return s
	}
	fmt.Fprintln(notices, "Using", path)
	s.Path = path
	return s
}

// Load applies the sources to target, a pointer to a struct that holds the
// defaults.
func Load(target any, src Sources) error {
	file := &source{name: src.Path}
	values, err := file.readValues(reflect.TypeOf(target).Elem())
	if err != nil {
		return err
	}
	known := leafTypesByPath(reflect.TypeOf(target).Elem(), "")
	fromEnv, err := valuesFromEnv(known, src)
	if err != nil {
		return err
	}
	for _, layer := range []map[string]any{fromEnv, valuesFromFlags(known, src.Flags)} {
		for path, value := range layer {
			setByPath(values, path, value)
			delete(file.fields, path) // the value is no longer that of the file
		}
	}
	hideMisplacedSecrets(values, filepath.Dir(src.Path))
	if src.Ineffective != nil {
		file.findIneffective(src)
	}
	return file.decodeInto(target, values)
}

// readValues returns the values of the file for a target of type t. Without a file the map is empty.
func (s *source) readValues(t reflect.Type) (map[string]any, error) {
	values := map[string]any{}
	if s.name == "" {
		return values, nil
	}
	text, err := textfile.Read(s.name)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	raw, err := s.parseYAML(text, t)
	if err != nil {
		return nil, fmt.Errorf("read configuration %s: %w", s.name, err)
	}
	for key, value := range raw {
		values[key] = withTextKeys(value)
	}
	return values, nil
}

// withTextKeys returns a value of YAML in which the keys of all sections are texts. YAML gives a section
// another type if one of its keys reads as a number or a truth value.
func withTextKeys(value any) any {
	switch value := value.(type) {
	case map[any]any:
		section := make(map[string]any, len(value))
		for key, below := range value {
			section[fmt.Sprint(key)] = withTextKeys(below)
		}
		return section
	case map[string]any:
		for key, below := range value {
			value[key] = withTextKeys(below)
		}
	case []any:
		for i, element := range value {
			value[i] = withTextKeys(element)
		}
	}
	return value
}

// setByPath sets the value at a path such as session.ttl. It keeps the other keys of each section on the way,
// and replaces what is no section.
func setByPath(section map[string]any, path string, value any) {
	key, rest, isNested := strings.Cut(path, ".")
	if !isNested {
		section[key] = value
		return
	}
	below, isSection := section[key].(map[string]any)
	if !isSection {
		below = map[string]any{}
		section[key] = below
	}
	setByPath(below, rest, value)
}

// Parse reads a YAML text over target, a pointer to a struct, by the rules of
// Load.
func Parse(target any, text []byte) error {
	var read source
	raw, err := read.parseYAML(text, reflect.TypeOf(target).Elem())
	if err != nil {
		return fmt.Errorf("read YAML: %w", err)
	}
	return read.decodeInto(target, raw)
}

// decodeInto sets the fields of target. It reports what is wrong with them and with the
// keys of the file.
func (s *source) decodeInto(target any, raw map[string]any) error {
	d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result:           target,
		TagName:          tag,
		WeaklyTypedInput: false,
		ZeroFields:       false,
		MatchName:        func(key, field string) bool { return key == field },
		DecodeHook: mapstructure.ComposeDecodeHookFunc(
			clearDefaultListHook, decodeDurationHook, mapstructure.TextUnmarshallerHookFunc(), rejectQuotedValuesHook,
		),
	})
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	err = d.Decode(raw)
	if _, single := err.(*mapstructure.DecodeError); !single {
		err = errors.Unwrap(err) // several have a headline
	}
	s.addDecodeErrors("", err)
	return joinProblems(s.sortedProblems())
}

// valuesFromEnv returns the values of variables with the prefix, and refuses one
// that names no field.
func valuesFromEnv(known map[string]reflect.Type, src Sources) (map[string]any, error) {
	if src.EnvPrefix == "" {
		return nil, nil
	}
	byName := make(map[string]string, len(known))
	for path := range known {
		byName[src.EnvPrefix+"_"+strings.ToUpper(strings.NewReplacer(".", "_").Replace(path))] = path
	}
	values := map[string]any{}
	var errs []error
	for _, line := range src.Environ {
		name, text, _ := strings.Cut(line, "=")
		if !strings.HasPrefix(name, src.EnvPrefix+"_") {
			continue
		}
		path, ok := byName[name]
		if !ok {
			if !isServiceLink(name, src.Environ) {
				errs = append(errs, fmt.Errorf("configuration: environment variable %s: names no field", name))
			}
			continue
		}
		value, err := parseEnvOrFlagValue(known[path], text)
		if err != nil {
			errs = append(errs, fmt.Errorf("configuration: environment variable %s (%s): %w", name, path, err))
			continue
		}
		values[path] = value
	}
	return values, joinProblems(errs)
}

func valuesFromFlags(known map[string]reflect.Type, set *pflag.FlagSet) map[string]any {
	values := map[string]any{}
	if set == nil {
		return values
	}
	set.Visit(func(f *pflag.Flag) {
		path := strings.ReplaceAll(f.Name, "-", "_")
		t, ok := known[path]
		if !ok {
			return // a flag of the command, not of the configuration
		}
		if value, err := parseEnvOrFlagValue(t, f.Value.String()); err == nil {
			values[path] = value
		} else {
			values[path] = f.Value.String() // the decoder refuses it by its path
		}
	})
	return values
}

// leafTypesByPath lists the leaves of a configuration struct.
func leafTypesByPath(t reflect.Type, prefix string) map[string]reflect.Type {
	out := map[string]reflect.Type{}
	for f := range t.Fields() {
		name := f.Tag.Get(tag)
		if name == "" || name == "-" {
			continue
		}
		if f.Type.Kind() == reflect.Struct {
			maps.Copy(out, leafTypesByPath(f.Type, prefix+name+"."))
			continue
		}
		out[prefix+name] = f.Type
	}
	return out
}
