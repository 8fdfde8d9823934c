package frozen

// Release 0.4 stored the lists of a tree's snapshots in a directory of that tree. Such lists are still found, and no snapshot includes them.
const oldListDir = ".goosefs-snapshots"

// OldListPath returns where that release stored the list of a snapshot, below its tree.
func OldListPath(name string) string { return oldListDir + "/" + name + listSuffix }
