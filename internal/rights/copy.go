package rights

import (
	"cmp"
	"syscall"
)

// Copying decides the modes of the copies in one directory. A copy is at no moment more open than its original.
//
// A copy gets its original's mode less the umask, as by cp, but no more than [File.ModeFor] allows. It gets no ACL and no set-id bits. Its
// group and inherited ACL are known only when it exists. So it is made with [Copying.First], and then gets [Copying.Final]. The two differ
// only if the original gives its group and others different rights.
type Copying struct {
	Umask uint32

	// Exposed says that the directory admits users who could not reach the originals. Copies in it are their owner's alone.
	Exposed bool
}

// First is the mode with which a copy is made.
func (c Copying) First(original File) uint32 { return c.Mode(original, File{}) }

// Mode is the mode of a copy that has the group and the ACL of made. It is never 0, which stands for a default.
func (c Copying) Mode(original, made File) uint32 {
	mode := original.ModeFor(made) & (syscall.S_ISVTX | 0o777) &^ c.Umask
	if c.Exposed {
		mode &^= 0o077
	}
	if original.Dir {
		return mode | 0o700 // its owner has to fill it
	}
	return cmp.Or(mode&0o777, 0o400)
}

// MayWiden reports whether [Copying.Final] can differ from the first mode.
func (c Copying) MayWiden(original File) bool {
	return c.Mode(original, File{Group: original.Group}) != c.First(original)
}

// Final is the mode of a copy that has been made. What a default ACL has taken from the first mode stays away.
func (c Copying) Final(original, made File) uint32 {
	return made.Mode | c.Mode(original, made)&^c.First(original)
}

// Into returns the rule for what is copied from one directory into another, which may have existed before.
func (c Copying) Into(original, target File) Copying {
	const search = 0o011
	c.Exposed = target.Mode&search != 0 && (c.Exposed || target.Mode&search&^original.ModeFor(target) != 0)
	return c
}
