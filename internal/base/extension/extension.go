// Package extension connects a public store type with its extension: an unexported type that has the methods which only
// this module's servers and programs call, such as the methods of store.Batcher.
//
// An extension is found by the store's exact type, and not by a method. A wrapper that embeds the store would inherit
// any method. The servers would then send requests through the inherited methods, and bypass the wrapper's overrides.
//
// The public servers register their cores in the same way; see serve.Of. So do client.Conn and raftstore.Recent.
// Register no further type that is not a store.
//
// Callers find an extension's methods by a type assertion, so the compiler does not notice a changed signature. Assert
// beside each method that the extension implements its interface.
package extension

import "reflect"

// constructors maps the type of a store to the function that returns its extension. Only init functions write to it.
var constructors = make(map[reflect.Type]func(store any) any)

// Register declares that extend returns the extension of a store of the concrete type S. Call it from an init function.
func Register[S any](extend func(S) any) {
	constructors[reflect.TypeFor[S]()] = func(store any) any { return extend(store.(S)) }
}

// Of returns the extension of store, or nil if it has none.
func Of(store any) any {
	if extend := constructors[reflect.TypeOf(store)]; extend != nil {
		return extend(store)
	}
	return nil
}

// As returns the extension of store as the interface T. It returns nil if there is no extension that implements T.
func As[T any](store any) T {
	t, _ := Of(store).(T)
	return t
}
