package draft

import (
	"context"

	"goosefs/client"
)

// HasUnannounced reports false.
//
// Deprecated: new files wait only in a [Queue].
func (x *Files) HasUnannounced(name string) bool { return false }

// OnAnnounced does nothing.
//
// Deprecated: new files wait only in a [Queue].
func (x *Files) OnAnnounced(tell func(*File)) {}

// Renaming does nothing.
//
// Deprecated: a rename needs no preparation.
func (x *Files) Renaming(ctx context.Context) (done func()) { return func() {} }

// MadeDirectory does nothing.
//
// Deprecated: there are no claims.
func (x *Files) MadeDirectory(at string) {}

// ClaimedRoot returns "".
//
// Deprecated: there are no claims.
func (x *Files) ClaimedRoot(at string) string { return "" }

// Gave does nothing.
//
// Deprecated: see [File.SetAttributes].
func (x *Files) Gave(owner, group string) {}

// SetAttributes reports false: the masters are to be asked.
//
// Deprecated: use [client.FS.SetAttributes].
func (f *File) SetAttributes(a client.Attributes) bool { return false }
