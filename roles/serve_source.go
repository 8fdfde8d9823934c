package roles

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"

	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/roles/mount"
)

// ServeSource runs the cluster of goosefs mount for one command: in a temporary folder, and without a mount. [Env.OpenFolder] reaches it.
func (e Env) ServeSource(ctx context.Context, source string) (folder string, stop func() error, err error) {
	if folder, err = os.MkdirTemp("", "goosefs-"); err != nil {
		return "", nil, err
	}
	c, err := e.startSource(ctx, mount.Request{Source: source, Refresh: mount.Never, Cache: folder})
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(folder))
	}
	return folder, func() error { return errors.Join(c.stop(), os.RemoveAll(folder)) }, nil
}

func (e Env) startSource(ctx context.Context, r mount.Request) (c localCluster, err error) {
	const cacheSize = 1 << 30
	forgetConfiguration()
	common, own := sourceProperties(r, r.Cache, cacheSize, socketProperties(r.Cache))
	l, err := newLocal(r.Cache, nil, 1, slices.Concat(common, own, e.Properties))
	if err == nil {
		err = prepareFolder(r.Cache, common, false)
	}
	if err != nil {
		return c, err
	}
	e.Properties = l.master
	cfg, err := e.load(conf.RoleMaster, io.Discard)
	if err != nil {
		return c, err
	}
	options := master.UFSOptions(cfg)
	if _, err := r.Probe(ctx, options, sayTo(os.Stderr)); err != nil {
		return c, err
	}
	l.adjust = func(o *master.Options) { o.RootUFS, o.UFSOptions, o.NewMountsOnly = r.Source, options, true }
	masters, err := localClient(cfg)
	if err != nil {
		return c, err
	}
	defer masters.Close()
	if c, err = e.startLocal(ctx, l, cfg, slog.New(slog.DiscardHandler)); err != nil {
		return c, err
	}
	if err := awaitWorkers(ctx, masters, 1); err != nil {
		return c, errors.Join(err, c.stop())
	}
	return c, nil
}
