package conffile

import (
	"reflect"
	"slices"
)

// RestartWarning is the log message for the result of ListChangedFields.
const RestartWarning = "these fields have changed and need a restart"

// ListChangedFields returns the paths of the fields in which two configurations differ, except those at the
// ignored paths. It returns no values, because they may be secrets.
func ListChangedFields[Config any](a, b Config, ignored ...string) []string {
	return listChangedBelow("", reflect.ValueOf(a), reflect.ValueOf(b), ignored)
}

func listChangedBelow(prefix string, a, b reflect.Value, ignored []string) []string {
	var out []string
	for i := range a.NumField() {
		path := prefix + a.Type().Field(i).Tag.Get("config")
		switch x, y := a.Field(i), b.Field(i); {
		case slices.Contains(ignored, path):
		case x.Kind() == reflect.Struct:
			out = append(out, listChangedBelow(path+".", x, y, ignored)...)
		case !reflect.DeepEqual(x.Interface(), y.Interface()):
			out = append(out, path)
		}
	}
	return out
}
