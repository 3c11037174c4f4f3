package optional

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/wire/store"
)

// This file looks behind a wrapper, mainly to find the node whose access rules a server must enforce.
//
//  1. A wrapper with the method Unwrap wraps the store that Unwrap returns, and no other store.
//  2. Any other wrapper wraps its embedded fields, because their methods serve the requests that it does not override.
//  3. A node in a named field may serve the requests, or have another purpose, or be replaced later. So a server does
//     not use that node, but refuses to start if the node has access rules; see [CheckRules].
//  4. A node in any other place, such as a closure, is invisible. It protects itself; see [access.Guard.CheckServer].

// maxDepth limits the search behind a wrapper, whose fields may form a cycle.
const maxDepth = 12

var storeType = reflect.TypeFor[store.Store]()

// layers returns s and all that it wraps, outermost first. It follows a struct's fields if follows accepts them.
func layers(s any, follows func(reflect.StructField) bool, depth int) []any {
	v := reflect.ValueOf(s)
	if s == nil || v.Kind() == reflect.Pointer && v.IsNil() || depth > maxDepth {
		return nil
	}
	all := []any{s}
	if wrapper, ok := s.(interface{ Unwrap() store.Store }); ok {
		return append(all, layers(wrapper.Unwrap(), follows, depth+1)...)
	}
	if extension.Of(s) != nil { // This module's own stores wrap nothing.
		return all
	}
	for _, field := range fieldsOf(v, follows) {
		all = append(all, layers(field, follows, depth+1)...)
	}
	return all
}

func isEmbedded(f reflect.StructField) bool { return f.Anonymous }

func isEmbeddedOrStore(f reflect.StructField) bool {
	return f.Anonymous || f.Type.Implements(storeType) || reflect.PointerTo(f.Type).Implements(storeType)
}

// fieldsOf returns the fields that follows accepts, if v is a struct or points to one. It includes unexported fields.
// It returns a pointer to a field that is itself a struct, because a copy might race with the field's owner.
func fieldsOf(v reflect.Value, follows func(reflect.StructField) bool) (fields []any) {
	if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
		return nil
	}
	if !v.CanAddr() {
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	for f, value := range v.Fields() {
		if !follows(f) {
			continue
		}
		// Package reflect reveals the value of an unexported field only through the field's address.
		pointer := reflect.NewAt(f.Type, value.Addr().UnsafePointer())
		switch f.Type.Kind() {
		case reflect.Struct:
			fields = append(fields, pointer.Interface())
		case reflect.Interface, reflect.Pointer:
			fields = append(fields, pointer.Elem().Interface())
		}
	}
	return fields
}

// find returns the first of stores that implements T, or nil if there is none. It is only for interfaces that carry no
// data requests, because those must not bypass a wrapper.
func find[T any](stores []any) (found T) {
	for _, s := range stores {
		if t, ok := lookup[T](s); ok {
			return t
		}
	}
	return found
}

// CheckRules returns an error if s holds a node that has access rules, and a server for s would not enforce them. It
// does not block, and so goes by the node's own state. A server calls it before it starts.
func CheckRules(s any) error {
	enforced := Of(s).Guard
	isBypassed := func(held any) bool {
		guard := access.GuardOf(held)
		if guard == nil || guard == enforced {
			return false
		}
		policy, err := guard.LocalPolicy()
		return errors.Is(err, access.ErrUnreadable) || err == nil && !policy.IsZero()
	}
	if slices.ContainsFunc(layers(s, isEmbeddedOrStore, 0), isBypassed) {
		return fmt.Errorf("cannot enforce the cluster's access rules, because the store %T hides the node that it "+
			"wraps; give the wrapper the method Unwrap() store.Store", s)
	}
	return nil
}
