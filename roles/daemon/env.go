package daemon

// Build identifies the program that runs.
type Build struct {
	Version string // of GooseFS, as clients see it
	Release string // of this program
	Commit  string // that it was built from; empty: the one that the Go toolchain noted
	Date    string // of the commit
}
