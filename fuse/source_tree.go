package fuse

import (
	"context"
	"iter"

	"goosefs/internal/client"
)

// sourceTree applies [Options.ShowSource].
type sourceTree struct {
	Tree
	source func(client.Info) client.Info
}

func (t sourceTree) show(info client.Info) client.Info {
	if info.MountPoint && t.source != nil {
		info = t.source(info)
	}
	return info
}

func (t sourceTree) Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error) {
	info, err := t.Tree.Stat(ctx, path, o)
	return t.show(info), err
}

func (t sourceTree) List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for info, err := range t.Tree.List(ctx, path, o) {
			if !yield(t.show(info), err) {
				return
			}
		}
	}
}
