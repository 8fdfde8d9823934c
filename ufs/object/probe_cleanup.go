package object

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"golang.org/x/sync/errgroup"
)

// Cleanup implements [ufs.Prober]. No check may be running.
func (p *prober) Cleanup(ctx context.Context) (kept string, err error) {
	if !strings.Contains("/"+p.Dir, "/"+ufs.CheckDirPrefix) {
		return "", errors.New(p.Dir + " is no directory of goosefs check")
	}
	t := &trial{prober: p, ctx: ctx, dir: p.Dir}
	kept = t.abortUploads()
	err = p.RemoveAll(ctx, slices.Collect(maps.Keys(p.mu.written)))
	if state, unknown := t.versioningState(); unknown != nil || !state.Configured {
		return kept, err
	}
	old := t.removeVersions()
	if left, _ := t.list(p.Store.List, store.Query{Prefix: p.Dir, Flat: true}); err != nil || len(left) > 0 {
		err = p.RemoveAll(ctx, nil) // a store that keeps versions in real directories removes those only now
		old = t.removeVersions()
	}
	if old != nil {
		kept = "old versions: " + reasonOf(old)
	}
	return kept, err
}

// abortUploads aborts the uploads that are known or listed. It says why some stay.
func (t *trial) abortUploads() (kept string) {
	lister, has := t.Store.(store.UploadLister)
	if !has {
		return ""
	}
	// Few policies allow this listing. It is for uploads whose answer was lost.
	listed, _ := t.list(func(ctx context.Context, q store.Query) (store.Page, error) {
		return lister.ListUploads(ctx, t.dir, q.Token)
	}, store.Query{})
	for _, o := range listed {
		if upload := (store.Upload{Key: o.Key, ID: o.UploadID}); strings.HasPrefix(o.Key, t.dir) && !slices.Contains(t.mu.uploads, upload) {
			t.mu.uploads = append(t.mu.uploads, upload)
		}
	}
	for _, upload := range t.mu.uploads {
		if err := t.Do(t.ctx, func(ctx context.Context) error { return t.Store.Abort(ctx, upload) }); ufs.Retryable(err) || ufs.Errno(err) == syscall.EACCES {
			kept = "uploads: " + reasonOf(err)
		}
	}
	return kept
}

func (t *trial) removeVersions() error {
	remover, able := t.Store.(store.VersionRemover)
	if !able {
		return nil
	}
	all, err := t.list(t.Store.ListVersions, store.Query{Prefix: t.dir, Flat: true})
	byKey := map[string][]store.Object{}
	for _, o := range all {
		if strings.HasPrefix(o.Key, t.dir) && o.VersionID != "" {
			byKey[o.Key] = append(byKey[o.Key], o)
		}
	}
	group, ctx := errgroup.WithContext(t.ctx)
	group.SetLimit(16)
	for _, versions := range byKey {
		group.Go(func() error {
			for _, latest := range []bool{false, true} { // its delete marker goes last, or a key would come back
				for _, o := range versions {
					if o.IsLatest != latest {
						continue
					}
					if err := t.Do(ctx, func(ctx context.Context) error { return remover.RemoveVersion(ctx, o.Key, o.VersionID) }); err != nil && ufs.Errno(err) != syscall.ENOENT {
						return err
					}
				}
			}
			return nil
		})
	}
	return errors.Join(err, group.Wait())
}
