package wire

import (
	"errors"
	"io/fs"
)

// OpReadSource is the operation in a worker's error when its request to a source has failed for a reason that may lie in its host.
const OpReadSource = "read source"

// IsSourceFailure reports whether err is such an error, so that another host may be able to read the file.
func IsSourceFailure(err error) bool {
	at, ok := errors.AsType[*fs.PathError](err)
	return ok && at.Op == OpReadSource
}
