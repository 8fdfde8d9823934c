package fuse

import (
	"context"

	"goosefs/internal/client"
	"goosefs/internal/wire/history"
)

// FromClient shows what a client sees.
func FromClient(f *client.FS) Tree { return clientTree{f} }

type clientTree struct{ *client.FS }

// binder is the ability of a [Tree] to tell the histories of a cluster apart.
type binder interface {
	History(ctx context.Context) (history.Name, error)
	bind(b *history.Binding) Tree
}

func (t clientTree) bind(b *history.Binding) Tree { return clientTree{t.Bind(b)} }

func (t clientTree) OpenInfo(info client.Info) File { return t.FS.OpenInfo(info) }

func (t clientTree) NewSession(id uint64, o client.Observer) Session { return t.FS.NewSession(id, o) }
