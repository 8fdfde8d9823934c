// Package nspath compares and joins clean, absolute paths of the namespace.
package nspath

import "strings"

// Child is the path of a name in a directory.
func Child(dir, name string) string {
	if dir == "/" {
		return "/" + name
	}
	return dir + "/" + name
}

// Below reports whether p lies below dir. A path is not below itself.
func Below(p, dir string) bool { return p != dir && Within(p, dir) }

// Within reports whether p is dir or lies below it.
func Within(p, dir string) bool {
	rest, ok := strings.CutPrefix(p, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}
