package scheme

import "slices"

// Keys are the names of all options that Open reads, sorted.
//
// Deprecated: Use [Kinds], which has the options of each kind.
func Keys() (keys []string) {
	for _, k := range Kinds() {
		for _, o := range k.Options {
			if !o.Unused {
				keys = append(append(keys, o.Name), o.Aliases...)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
