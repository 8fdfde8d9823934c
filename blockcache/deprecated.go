package blockcache

import "os"

// Lent is [SharedID].
//
// Deprecated: Use [SharedID].
type Lent = SharedID

// Handout is [Cache.OpenShared].
//
// Deprecated: Use [Cache.OpenShared].
func (c *Cache) Handout(id int64) (*os.File, error) { return c.OpenShared(id) }

// HandoutPart is [File.OpenSharedRange].
//
// Deprecated: Use [File.OpenSharedRange].
func (f *File) HandoutPart(off, n int64, have Lent) (ready int64, file *os.File, lent Lent, err error) {
	return f.OpenSharedRange(off, n, have)
}
