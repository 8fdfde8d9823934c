package metastore

import "strings"

// FORMERLY Package nspath compares and joins clean, absolute paths of the namespace.

// ChildPath is the path of a name in a directory.
func ChildPath(dir, name string) string {
	if dir == "/" {
		return "/" + name
	}
	return dir + "/" + name
}

// PathBelow reports whether p lies below dir. A path is not below itself.
func PathBelow(p, dir string) bool { return p != dir && PathWithin(p, dir) }

// PathWithin reports whether p is dir or lies below it.
func PathWithin(p, dir string) bool {
	rest, ok := strings.CutPrefix(p, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}
