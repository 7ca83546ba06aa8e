package fieldtest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Variants is the number of pairs of filled records that a test needs. Each boolean is true in some
// first record, and any two of up to 32 booleans differ in one, so a swap of two shows.
const Variants = 10

// FillPair returns two records in which every field is set. No field has the same value in both, and
// none but a boolean has that of another field or variant.
func FillPair[T any](variant int) (first, second T) {
	for i, record := range []*T{&first, &second} {
		f := filler{next: 1000 * (2*variant + i + 1), bit: variant / 2, invert: i != variant%2}
		f.fill(reflect.ValueOf(record).Elem())
	}
	return first, second
}

type filler struct {
	next     int
	booleans int // filled so far
	bit      int // of their count, which gives the next one its value
	invert   bool
	lists    []reflect.Type // that are being filled
}

// fillKnownType fills the types that accept only certain values. It returns nil for any other.
func (f *filler) fillKnownType(v reflect.Value) any {
	switch v.Interface().(type) {
	case time.Time:
		return time.Date(2100, 1, 1, 0, 0, f.next, 1000, time.UTC)
	case time.Duration:
		return time.Duration(f.next) * time.Millisecond
	case scope.Scope:
		return Must(scope.Parse(fmt.Sprint("acme/environment:e", f.next)))
	case device.Labels:
		return Must(device.NewLabels(map[string]string{"rack": fmt.Sprint(f.next)}))
	}
	return nil
}

func (f *filler) fill(v reflect.Value) {
	f.next++
	if known := f.fillKnownType(v); known != nil {
		v.Set(reflect.ValueOf(known))
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.String:
		v.SetString(fmt.Sprint("text", f.next))
	case kind == reflect.Bool:
		isSet := f.booleans>>f.bit&1 == 1
		v.SetBool(isSet != f.invert)
		f.booleans++
	case v.CanInt():
		v.SetInt(int64(f.next))
	case v.CanUint():
		v.SetUint(uint64(f.next))
	default:
		f.fillComposite(v)
	}
}

func (f *filler) fillComposite(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			f.fill(field) // an unexported field panics: add its type to fillKnownType
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Slice:
		if slices.Contains(f.lists, v.Type()) { // a type that contains itself
			return
		}
		f.lists = append(f.lists, v.Type())
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(v.Index(0))
		f.lists = f.lists[:len(f.lists)-1]
	case reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	default:
		panic("cannot fill a " + v.Type().String())
	}
}

// Must panics on an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ListFields returns the innermost fields of a record by their paths, such as "Holder.ID". They can be set.
func ListFields[T any](record *T) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	addFields(fields, "", reflect.ValueOf(record).Elem())
	return fields
}

func addFields(fields map[string]reflect.Value, path string, v reflect.Value) {
	isList := v.Kind() == reflect.Slice && v.Len() == 1
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		addFields(fields, path, v.Elem())
	case isList && v.Index(0).Kind() == reflect.Struct:
		addFields(fields, path, v.Index(0))
	case v.Kind() == reflect.Struct && v.Type().Field(0).IsExported():
		for i := range v.NumField() {
			addFields(fields, strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."), v.Field(i))
		}
	default:
		fields[path] = v
	}
}

// Reasons has the paths of fields, each with why it is special. A path covers the fields below it.
type Reasons map[string]string

// WithReason gives several fields the same reason.
func WithReason(why string, paths ...string) Reasons {
	r := Reasons{}
	for _, path := range paths {
		r[path] = why
	}
	return r
}

// findCover returns the entry that covers a field, or the path of the field itself.
func (r Reasons) findCover(path string) string {
	for entry := range r {
		if strings.HasPrefix(path, entry+".") {
			return entry
		}
	}
	return path
}

// DroppedFields collects the paths of the fields that did not arrive.
type DroppedFields map[string]bool

// AddDropped adds the fields of sent that have another value in got.
func AddDropped[T any](dropped DroppedFields, sent, got T) {
	arrived := ListFields(&got)
	for path, want := range ListFields(&sent) {
		if have, found := arrived[path]; !found || !reflect.DeepEqual(want.Interface(), have.Interface()) {
			dropped[path] = true
		}
	}
}

// RequireOnly fails if another field was dropped than those listed, and if a listed one has arrived.
func (d DroppedFields) RequireOnly(t *testing.T, listed Reasons, step string) {
	t.Helper()
	covers := map[string]bool{}
	for path := range d {
		covers[listed.findCover(path)] = true
	}
	require.Equal(t, slices.Sorted(maps.Keys(listed)), slices.Sorted(maps.Keys(covers)),
		"these fields differ after the %s; carry a new field, or list it with a reason", step)
}

// requireAtMost fails if another field was dropped than those listed.
func (d DroppedFields) requireAtMost(t *testing.T, listed Reasons, step string) {
	t.Helper()
	var lost []string
	for _, path := range slices.Sorted(maps.Keys(d)) {
		if _, isListed := listed[listed.findCover(path)]; !isListed {
			lost = append(lost, path)
		}
	}
	require.Empty(t, lost, "these fields differ after the %s; a store must keep them", step)
}
