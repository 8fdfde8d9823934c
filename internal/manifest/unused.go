package manifest

// Unused are the fields that this package takes no notice of: those that only Kubernetes gives a meaning, such as
// spec.master.resources, and properties that goosefs does not have.
func (doc Document) Unused() []string {
	var names []string
	for _, f := range doc.idle {
		names = append(names, f.name)
	}
	return names
}
