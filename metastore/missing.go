package metastore

import "path"

// Missing are the path and those above it that are not known: what a recursive creation makes.
func (r Resolution) Missing() (paths []string) {
	for p := r.Path; p != r.DeepestPath; p = path.Dir(p) {
		paths = append(paths, p)
	}
	return paths
}
