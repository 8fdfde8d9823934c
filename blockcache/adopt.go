package blockcache

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Adopt is [Cache.CreateDurable] for bytes that are already in a local file, which nobody will change again. The caller reads that file
// and passes all of it to the writer, as for a copy.
//
// If the file has exactly this length, is private to this user and can be linked into the chosen directory, it becomes the cached file.
// The writer then reserves its space, computes its checksums and syncs it, but does not write it. Otherwise, and if from is nil, it
// makes a copy. The cache never punches an adopted file while it has its other name.
func (c *Cache) Adopt(id, length int64, from *os.File) (*Writer, error) {
	var st unix.Stat_t
	if from != nil && (unix.Fstat(int(from.Fd()), &st) != nil || !adoptable(&st, length)) {
		from = nil
	}
	return c.createDurable(id, length, from)
}

// adoptable reports whether a file is like one that the cache creates.
func adoptable(st *unix.Stat_t, length int64) bool {
	return st.Mode == unix.S_IFREG|0o600 && int(st.Uid) == os.Geteuid() && st.Nlink <= 1 && st.Size == length
}

// link makes a file the writer's data, and reports whether that worked. It opens the file anew, because copies of one descriptor
// would share their flock.
func (w *Writer) link(from *os.File) bool {
	if unix.Linkat(unix.AT_FDCWD, "/proc/self/fd/"+strconv.Itoa(int(from.Fd())), unix.AT_FDCWD, w.path, unix.AT_SYMLINK_FOLLOW) != nil {
		return false
	}
	data, err := w.cache.open(w.path, os.O_RDWR)
	if err != nil {
		_ = os.Remove(w.path)
		return false
	}
	w.data, w.adopted = data, true
	return true
}

// checkAdopted returns an error unless the writer was given as many bytes as the adopted file has.
func (w *Writer) checkAdopted() error {
	s, err := w.data.stat()
	if err == nil && s.size != w.length {
		return because(w.failure("commit", unix.EINVAL), "the adopted file has %d bytes, not %d", s.size, w.length)
	}
	return err
}

// onlyUnlinked reports whether an adopted file has lost its other name, and still has its time of modification. That explains one
// change of its ctime.
func (s diskState) onlyUnlinked(adopted int64) bool {
	return adopted != 0 && !s.linked && s.modified == adopted
}
