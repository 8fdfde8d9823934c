// Package stored pins the keys under which encoding/json and encoding/gob store a type. Both take them from the names of Go fields, so
// renaming a field would lose its value in the files of earlier releases.
package stored

import (
	"cmp"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// CheckKeys fails unless the keys of T are the lines of the file at path. tag is "json", or empty for gob, which has no tags and does
// not flatten embedded structs.
func CheckKeys[T any](t *testing.T, path, tag string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	pinned, got := strings.Fields(string(text)), keys(reflect.TypeFor[T](), tag, "", nil)
	for _, key := range pinned {
		if !slices.Contains(got, key) {
			t.Errorf("%s is stored by earlier releases, and no field reads it", key)
		}
	}
	for _, key := range got {
		if !slices.Contains(pinned, key) {
			t.Errorf("%s is new: add it to %s", key, path)
		}
	}
}

// keys returns the dotted paths of the stored fields of t. above holds the enclosing types, which end the walk of a recursive type.
func keys(t reflect.Type, tag, prefix string, above []reflect.Type) (found []string) {
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, t.Kind()) {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || slices.Contains(above, t) {
		return nil
	}
	above = append(slices.Clip(above), t)
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get(tag), ",")
		switch {
		case name == "" && f.Anonymous && tag != "":
			found = append(found, keys(f.Type, tag, prefix, above)...)
		case name != "-" && f.IsExported():
			key := prefix + cmp.Or(name, f.Name)
			found = append(append(found, key), keys(f.Type, tag, key+".", above)...)
		}
	}
	return found
}
