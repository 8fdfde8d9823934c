package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/host"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"

	"github.com/gofrs/flock"
)

// To set a master's folders aside empties them without deleting anything, so that the master can join another cluster.
//
// The running master leaves an order in the journal's folder and restarts. [FinishAside] carries it out before anything is opened, and removes
// the order last, so a crash at any step leaves work for the next start and never half a journal in use.

const (
	orderPrefix = "SET-ASIDE-" // an empty file; the rest of its name is the label of the new folders
	infix       = ".aside-"
	lockName    = "LOCK"    // raftlog's
	ballastName = "BALLAST" // raftlog's reserve of space, which the next journal takes over
)

// OrderAside notes that the journal of a cluster is to be set aside at the next start.
func OrderAside(journal, cluster string, now time.Time) error {
	if err := os.WriteFile(filepath.Join(journal, orderPrefix+now.UTC().Format("20060102T150405Z-")+cluster), nil, 0o600); err != nil {
		return err
	}
	return host.SyncDir(journal)
}

// AsideOrdered reports whether the journal will be set aside at the next start.
func AsideOrdered(journal string) bool {
	entries, _ := os.ReadDir(journal) // the start reports the error
	return slices.ContainsFunc(entries, isOrder)
}

func isOrder(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), orderPrefix) }

// FinishAside carries out an order, and returns the folders that now have the journal and the metastore. Without an order it returns none.
func FinishAside(journal, meta string) (kept []string, err error) {
	entries, err := os.ReadDir(journal)
	i := slices.IndexFunc(entries, isOrder)
	if err != nil || i < 0 {
		return nil, err
	}
	order := entries[i].Name()
	lock := flock.New(filepath.Join(journal, lockName))
	defer lock.Close()
	if held, err := lock.TryLock(); !held {
		return nil, errors.Join(fmt.Errorf("cannot lock %s to set it aside: another master may be using it", journal), err)
	}
	folders := []string{filepath.Clean(journal), filepath.Clean(meta)}
	stays := func(path string) bool {
		name := filepath.Base(path)
		return slices.Contains([]string{order, lockName, ballastName, "lost+found"}, name) || path == StagedBackup(journal) || strings.Contains(name, infix) ||
			slices.ContainsFunc(folders, func(f string) bool { return strings.HasPrefix(f+"/", path+"/") })
	}
	for _, dir := range folders {
		to, err := empty(dir, infix+strings.TrimPrefix(order, orderPrefix), stays)
		if err != nil {
			return nil, fmt.Errorf("set %s aside: %w", dir, err)
		}
		kept = append(kept, to)
	}
	if err := os.Remove(filepath.Join(journal, order)); err != nil {
		return nil, err
	}
	return kept, host.SyncDir(journal)
}

// empty moves a folder's entries to a new folder beside it. If that takes none, as with a mount point, it uses one inside.
func empty(dir, suffix string, stays func(path string) bool) (to string, err error) {
	to = dir + suffix
	if err = move(dir, to, stays); err == nil {
		return to, nil
	}
	if moved, _ := os.ReadDir(to); len(moved) > 0 {
		return "", err
	}
	_ = syscall.Rmdir(to) // it may not have been made
	to = filepath.Join(dir, filepath.Base(to))
	return to, move(dir, to, stays)
}

func move(dir, to string, stays func(path string) bool) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, e := range entries {
		if from := filepath.Join(dir, e.Name()); !stays(from) {
			if err := os.Rename(from, filepath.Join(to, e.Name())); err != nil {
				return err
			}
		}
	}
	return errors.Join(host.SyncDir(to), host.SyncDir(filepath.Dir(to)), host.SyncDir(dir))
}

// Unused reports whether a namespace holds only what a master puts there by itself: an empty root, which belongs to the master's user or
// shows the configured under file system. When in doubt, it is used.
func Unused(store *metastore.Store, user, rootUFS string) bool {
	r, err := store.Resolve("/")
	if err != nil || r.Inode == nil {
		return false
	}
	root, stats := r.Inode, store.Stats()
	for _, mount := range store.Mounts() {
		if mount.Path != "/" || mount.UFS != rootUFS || len(store.Records(mount.ID)) > 0 {
			return false
		}
	}
	xattr := maps.Clone(root.Xattr)
	delete(xattr, core.PermissionsXattr)
	delete(xattr, metasync.TopXattr)
	followed := string(root.Xattr[metasync.TopXattr]) == metasync.RightsOfTop(root).String()
	return root.Children == 0 && stats.Files == 0 &&
		(followed || root.Mode == 0o755 && (root.Owner == user && root.Group == user || root.Owner == "")) &&
		len(xattr)+len(root.ACL)+len(root.DefaultACL) == 0 && // settings, quotas and revocations are extended attributes
		len(store.AccessKeys()) == 0 && len(store.Multiparts("/", "", 0, 1)) == 0
}
