package wire

import "strings"

// SpecialTarget begins the target of a symbolic link that stands for a pipe, a socket or a device of a mount.
const SpecialTarget = "goosefs:special/"

// IsSpecial says whether a link with this target is such a file. No under file system gets it.
func IsSpecial(target string) bool { return strings.HasPrefix(target, SpecialTarget) }
