// Package received tells an ID that a program took from a received message from one that it made itself. It
// records in Uses what the program does with that ID. From those facts, Decide gives a message its next ID.
//
// A program that sends a received message back to its address wants it stored, although the address remembers the
// ID. A program that repeats its own send wants the opposite, and both IDs have the same text. The public Message has
// no place for the difference, because it must compare equal to the one that was sent. So this package recognises the
// string itself, which every copy of the message shares. Its functions are safe for concurrent use.
package received

import (
	"reflect"
	"runtime"
	"sync"
	"unsafe"
	"weak"
)

// Origin is what is known about the delivery that an ID comes from.
type Origin struct {
	// Via is the broker's list of the addresses that the message has been in, or empty.
	Via string
	// Uses is what the program has done with the ID.
	Uses *Uses
}

// record describes one result of ID or Value.
type record struct {
	// data becomes nil before the ID's memory is reused, which may be before the entry is deleted.
	data   weak.Pointer[byte]
	length int
	Origin
}

// origins maps the memory address of each such ID to its record, until the ID is garbage.
var origins sync.Map

// minBytes is the least memory of an ID. The runtime packs smaller objects together, and if its Origin referred to one
// of the others, the ID would never be garbage.
const minBytes = 16

// ID returns a copy of id for which OriginOf returns from.
func ID(id string, from Origin) string {
	if id == "" {
		return ""
	}
	data := unsafe.SliceData(append(make([]byte, 0, max(len(id), minBytes)), id...))
	remember(data, len(id), from)
	return unsafe.String(data, len(id))
}

// OriginOf returns what ID was given for this very string, or the zero Origin for any other string.
func OriginOf(id string) Origin {
	if id == "" {
		return Origin{}
	}
	return recall(unsafe.StringData(id), len(id))
}

// Value is ID for an ID of any type, which may be nil. The copies of an interface share the memory of its value.
func Value(id any, from Origin) any {
	switch text := id.(type) {
	case nil:
		return nil
	case string:
		return ID(text, from)
	}
	value := reflect.ValueOf(id)
	if kind := value.Kind(); kind > reflect.Array && kind != reflect.Slice && kind != reflect.String {
		return id // no ID has such a type, and its interface may hold the value itself
	}
	n := minBytes/int(value.Type().Size()) + 1
	slots := reflect.MakeSlice(reflect.SliceOf(value.Type()), n, n)
	slots.Index(0).Set(value)
	*memoryOf(&id) = (*byte)(slots.UnsafePointer())
	remember(*memoryOf(&id), 0, from)
	return id
}

// OriginOfValue is OriginOf for a result of Value.
func OriginOfValue(id any) Origin {
	switch text := id.(type) {
	case nil:
		return Origin{}
	case string:
		return OriginOf(text)
	}
	return recall(*memoryOf(&id), 0)
}

// memoryOf returns the second word of an interface, which points to its value.
func memoryOf(value *any) **byte { return &(*[2]*byte)(unsafe.Pointer(value))[1] }

func remember(data *byte, length int, from Origin) {
	key := uintptr(unsafe.Pointer(data))
	entry := record{data: weak.Make(data), length: length, Origin: from}
	origins.Store(key, entry)
	runtime.AddCleanup(data, func(key uintptr) { origins.CompareAndDelete(key, entry) }, key)
}

func recall(data *byte, length int) Origin {
	value, _ := origins.Load(uintptr(unsafe.Pointer(data)))
	entry, ok := value.(record)
	if !ok || entry.data.Value() != data || entry.length != length {
		return Origin{}
	}
	return entry.Origin
}
