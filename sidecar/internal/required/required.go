package required

import (
	"fmt"
	"reflect"
	"slices"
)

// Fields returns cfg, which is a struct. It panics if a function, a pointer or an interface in it is nil, and is
// not named as optional. That is a mistake of the program, which no input can cause.
func Fields[Config any](cfg Config, optional ...string) Config {
	for field, value := range reflect.ValueOf(cfg).Fields() {
		kind := value.Kind()
		isHook := kind == reflect.Func || kind == reflect.Pointer || kind == reflect.Interface
		if isHook && value.IsNil() && !slices.Contains(optional, field.Name) {
			panic(fmt.Sprintf("%T.%s is required", cfg, field.Name))
		}
	}
	return cfg
}
