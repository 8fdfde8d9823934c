package plan

import "fmt"

// longestName leaves room, in a label of 63 characters, for "-master" and the revision that a StatefulSet adds to its name.
const longestName = 45

// CheckName refuses a runtime for which Kubernetes could make no services or no pods.
func CheckName(name string) error {
	switch {
	case name[0] < 'a' || name[0] > 'z':
		return fmt.Errorf("the name %s does not begin with a letter, as the names of the masters' services must: give the Dataset and the GooseFSRuntime another name, such as data-%s", name, name)
	case len(name) > longestName:
		return fmt.Errorf("the name %s is too long for the labels of its pods: give the Dataset and the GooseFSRuntime a name of at most %d characters", name, longestName)
	}
	return nil
}

// VolumeName is the name that Fluid and earlier operators gave to the volume of a dataset. Namespace a-b with dataset c, and namespace a
// with dataset b-c, get the same one.
func VolumeName(namespace, name string) string { return namespace + "-" + name }

// UniqueVolumeName is the name of the volume of a new dataset. Neither part can contain a dot.
func UniqueVolumeName(namespace, name string) string { return namespace + "." + name }
