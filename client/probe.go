package client

import "context"

// Probe checks that the file's version can be read, and has as little of it fetched as possible. Unlike a read of its first
// bytes, it does not suggest that the rest will follow.
func (x *File) Probe(ctx context.Context) error {
	if x.info.Length == 0 {
		return nil
	}
	_, err := x.readDirect(ctx, make([]byte, 1), 0)
	return x.checkStale(err)
}
