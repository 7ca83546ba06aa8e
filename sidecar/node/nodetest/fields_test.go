package nodetest_test

import (
	"fmt"
	"reflect"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// filler gives each exported field a value that no other one has. Only one boolean is true.
type filler struct {
	trueBool int // counts from 1
	bools    int
	count    int
}

func (f *filler) fillValue(v reflect.Value) {
	f.count++
	switch to := v.Addr().Interface().(type) {
	case *scope.Scope:
		*to, _ = scope.Parse(fmt.Sprint("acme/environment:name-", f.count))
	case *time.Time:
		*to = time.Unix(int64(f.count), 0).UTC()
	case *lease.Lease: // authority/store/wirefields_test.go follows its other fields
		f.fillValue(reflect.ValueOf(&to.ID).Elem())
		f.fillValue(reflect.ValueOf(&to.Scope).Elem())
		f.fillValue(reflect.ValueOf(&to.Ordinal).Elem())
	case *effect.Effect:
		f.fillByKind(v)
		to.State = effect.Unknown // no other one has a cause
	case *lease.RequestOptions: // package wire tests its other fields
		to.Unknown = "f87c01" // field 1999, which no release has
	default:
		f.fillByKind(v)
	}
}

func (f *filler) fillByKind(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		f.bools++
		v.SetBool(f.bools == f.trueBool)
	case reflect.String:
		v.SetString(fmt.Sprint("text-", f.count))
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt(int64(f.count))
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(f.count))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fillValue(v.Elem())
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		}
		for _, element := range v.Seq2() {
			f.fillValue(element)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && field.Name != "CheckFor" { // that contains itself, and has a test of its own
				f.fillValue(value)
			}
		}
	default:
		panic("teach the filler to fill a " + v.Type().String())
	}
}

// leaf is a field that is not zero, and has no fields of its own.
type leaf struct {
	path  string // for example .Command.Claim.Epoch.
	name  string
	value string
}

func listLeaves(root any) []leaf {
	v := reflect.ValueOf(root)
	return appendLeaves(nil, v, "."+v.Type().Name()+".", "")
}

func appendLeaves(all []leaf, v reflect.Value, path, name string) []leaf {
	if v.IsZero() {
		return all
	}
	switch v.Interface().(type) {
	case scope.Scope, time.Time:
		return append(all, leaf{path, name, fmt.Sprint(v.Interface())})
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return appendLeaves(all, v.Elem(), path, name)
	case reflect.Slice, reflect.Array:
		for _, element := range v.Seq2() {
			all = appendLeaves(all, element, path, name)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				all = appendLeaves(all, value, path+field.Name+".", field.Name)
			}
		}
	case reflect.Uint32, reflect.Uint64: // without the method String of an epoch
		all = append(all, leaf{path, name, fmt.Sprint(v.Uint())})
	default:
		all = append(all, leaf{path, name, fmt.Sprint(v.Interface())})
	}
	return all
}
