package client

// Withholding keeps a file that is new, or is written anew, from its under file system. Other clients see it. It lasts until the writer
// publishes the file without it, or its [Session] ends.
type Withholding uint8

// The states.
const (
	NotWithheld     Withholding = iota
	WithheldOpen                // no other change waits for the file
	WithheldClosing             // later changes wait for it, as for a closed file: the writer soon says whether it is one
)
