package oncesql

import (
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"
)

// memos maps a weak pointer to its *atomic.Value.
var memos sync.Map

// memoOf returns a value that lasts until what pointer refers to is garbage, such as a transaction of the program. Its
// content must not refer to that. For anything but a pointer, the result is always new.
func memoOf(pointer any) *atomic.Value {
	value := reflect.ValueOf(pointer)
	if value.Kind() != reflect.Pointer {
		return new(atomic.Value)
	}
	owner := (*byte)(value.UnsafePointer()) // never dereferenced, but a weak pointer needs a type
	key := weak.Make(owner)
	memo, known := memos.LoadOrStore(key, new(atomic.Value))
	if !known {
		runtime.AddCleanup(owner, memos.Delete, any(key))
	}
	return memo.(*atomic.Value)
}
