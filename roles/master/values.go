package master

import "goosefs/ufs/scheme"

// readOnlyKind says whether no under file system of the kind can be written.
func readOnlyKind(kind string) bool {
	return kind == scheme.KindWeb || kind == scheme.KindHub || kind == scheme.KindSnapshot
}
