package object

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

const (
	onlyCached = "there is no undelete, and a snapshot keeps a changed file only while it is cached"
	noPast     = "--at and undelete are refused; snapshots work"
)

func (t *trial) versioningState() (state store.Versioning, err error) {
	err = t.try(func(ctx context.Context) (err error) {
		state, err = t.Store.Versioning(ctx)
		return err
	})
	return state, err
}

func (t *trial) keepsVersions() bool {
	state, err := t.versioningState()
	return err == nil && state.Enabled
}

func (t *trial) versioning() ufs.Finding {
	state, err := t.versioningState()
	if err == nil && state.Enabled {
		err = t.try(func(ctx context.Context) error {
			_, err := t.Store.ListVersions(ctx, store.Query{Prefix: t.Prefix, Limit: 1})
			return err
		})
	}
	switch {
	case ufs.Errno(err) == syscall.EACCES:
		return warning("versions may not be read", onlyCached, adviceOf(err))
	case err != nil:
		return warning("it shows no versioning", onlyCached, "")
	case !state.Enabled && t.UndatedDeletions: // Azure shows no setting
		return warning("no blob has a version yet", onlyCached, "turn on the account's blob versioning, unless it has a hierarchical namespace")
	case !state.Enabled:
		return warning("versioning is off", onlyCached, "turn on the bucket's versioning")
	}
	return passed("")
}

func (t *trial) lifecycleRules() ufs.Finding {
	expirer, able := t.Store.(store.Expirer)
	if !able || !t.keepsVersions() {
		return skipped("there is no past to roll back to")
	}
	var rules []store.Expiry
	err := t.try(func(ctx context.Context) (err error) {
		rules, err = expirer.Expiries(ctx)
		return err
	})
	if ufs.Errno(err) == syscall.EACCES {
		return warning("the rules may not be read", "a rollback with --delete does not notice that versions have expired", adviceOf(err))
	}
	if len(rules) > 0 {
		return passed(fmt.Sprintf("old versions can expire after %d day(s)", slices.MinFunc(rules, func(a, b store.Expiry) int { return a.Days - b.Days }).Days))
	}
	return passed("")
}

// oldVersions replaces and deletes an object and a marker, and then looks at their past.
func (t *trial) oldVersions() ufs.Finding {
	t.put("f", "first")
	if !t.keepsVersions() {
		return skipped("the bucket shows no versioning")
	}
	first := t.head("f")
	t.put("d/", "")
	ufs.Sleep(t.ctx, 2*time.Second) // times are in seconds
	t.put("f", "second")
	t.remove("f")
	t.remove("d/")
	all, err := t.list(t.Store.ListVersions, store.Query{Prefix: t.dir, Flat: true})
	text := ""
	if err == nil {
		text, err = t.getVersion("f", first.VersionID)
	}
	has := func(name string, match func(store.Object) bool) bool {
		return slices.ContainsFunc(all, func(o store.Object) bool { return o.Key == t.dir+name && match(o) })
	}
	switch {
	case ufs.Errno(err) == syscall.EACCES:
		return warning("versions may not be read", onlyCached, adviceOf(err))
	case text != "first" || !has("f", func(o store.Object) bool { return o.VersionID == first.VersionID }):
		return failed("a replaced version is not listed, or cannot be read", "snapshots lose files that change", "make them with --pin")
	case !has("f", func(o store.Object) bool {
		return o.VersionID == first.VersionID && o.LastModified.Sub(first.LastModified) < time.Second
	}):
		if state, _ := t.versioningState(); !state.Server.RedatesVersions {
			return failed("a version gets a new time when it is replaced", "--at shows a wrong past", "do not use --at")
		}
		return warning("a version gets a new time when it is replaced", noPast, "")
	case t.UndatedDeletions:
		return warning("it does not date deletions", noPast, "")
	case !has("f", func(o store.Object) bool { return o.IsDeleteMarker || !o.Ended.IsZero() }):
		return warning("it does not date deletions", "--at includes and names files that were deleted earlier", "")
	case !has("d/", func(o store.Object) bool { return !o.IsDeleteMarker }):
		return warning("it keeps no versions of directories", "undelete gives directories mode 755, and leaves out empty ones", "")
	}
	return passed("")
}
