package authority

import (
	"net/url"
	"reflect"
	"regexp"
	"time"

	"go.yaml.in/yaml/v3"
)

// passwordInQuery matches the parameters password and sslpassword of a Postgres URL.
var passwordInQuery = regexp.MustCompile(`(password=)[^&]*`)

// Render is the configuration in force as YAML, without secrets.
func (c Config) Render() ([]byte, error) {
	if u, err := url.Parse(c.Store.URL); err == nil && u.Scheme != "" {
		u.RawQuery = passwordInQuery.ReplaceAllString(u.RawQuery, "${1}xxxxx")
		c.Store.URL = u.Redacted()
	} else if c.Store.URL != "" {
		c.Store.URL = "redacted"
	}
	return yaml.Marshal(toYAMLValue(reflect.ValueOf(c)))
}

// toYAMLValue turns a configuration struct into ordered YAML by its `config` tags;
// durations read as they are written.
func toYAMLValue(v reflect.Value) any {
	if d, ok := v.Interface().(time.Duration); ok {
		return d.String()
	}
	switch v.Kind() {
	case reflect.Struct:
		return structToYAMLNode(v, false)
	case reflect.Slice:
		out := make([]any, 0, v.Len())
		for i := range v.Len() {
			out = append(out, entryToYAMLValue(v.Index(i)))
		}
		return out
	case reflect.Map:
		out := map[string]any{}
		for _, k := range v.MapKeys() {
			out[k.String()] = toYAMLValue(v.MapIndex(k))
		}
		return out
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return toYAMLValue(v.Elem())
	default:
		return v.Interface()
	}
}

// entryToYAMLValue leaves out the keys that an entry of a list does not set. Read again, their zeros
// would be reported as having no effect.
func entryToYAMLValue(v reflect.Value) any {
	if v.Kind() == reflect.Struct {
		return structToYAMLNode(v, true)
	}
	return toYAMLValue(v)
}

func structToYAMLNode(v reflect.Value, omitUnset bool) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode}
	for i := range v.NumField() {
		name := v.Type().Field(i).Tag.Get("config")
		value := toYAMLValue(v.Field(i))
		if name == "" || value == nil || omitUnset && v.Field(i).IsZero() {
			continue
		}
		var key, node yaml.Node
		key.SetString(name)
		if err := node.Encode(value); err != nil {
			node.SetString(err.Error())
		}
		out.Content = append(out.Content, &key, &node)
	}
	return out
}
