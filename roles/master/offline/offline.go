// Package offline works on the files of a master without asking that master. It inspects the journal and the metastore, dumps the
// journal as text, writes and checks backups, and sets the folders aside.
package offline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/ufs/frozen"
)

// Unstored is what no source has.
type Unstored struct {
	Changes   int64 // that are pending
	CacheOnly int64 // files
	Example   string
}

// Inspect applies the rest of the journal to a copy of the metastore, which may lag behind it. Entries that are not known to be committed
// count too: the leader may have acknowledged them.
func Inspect(ctx context.Context, journal, metaDir string) (u Unstored, err error) {
	if err := raftlog.CheckUnused(journal); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return u, err
	}
	err = view(journal, metaDir, func(store *metastore.Store) (err error) {
		u, err = count(ctx, store)
		return err
	})
	return u, err
}

func view(journal, metaDir string, look func(*metastore.Store) error) (err error) {
	scratch, err := os.MkdirTemp("", "goosefs-inspect-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	scratch = filepath.Join(scratch, "metastore")
	if err := os.CopyFS(scratch, os.DirFS(metaDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	store, err := metastore.Open(scratch, metastore.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := replay(journal, store); err != nil {
		return err
	}
	return look(store)
}

func replay(journal string, store *metastore.Store) (err error) {
	applied := store.Applied()
	err = raftlog.ReadJournal(journal, func(e raftlog.JournalEntry) error {
		if e.Index > applied {
			store.Apply(e.Index, [][]byte{e.Command})
		}
		return nil
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := store.Err(); err != nil {
		return fmt.Errorf("replay %s: %w", journal, err)
	}
	return nil
}

func count(ctx context.Context, store *metastore.Store) (u Unstored, err error) {
	err = store.CacheOnly(ctx, "/", func(d metastore.CacheOnlyDir) {
		if !strings.HasPrefix(d.Example, frozen.Dir+"/") {
			u.CacheOnly, u.Example = u.CacheOnly+d.Files, d.Example
		}
	})
	if err != nil {
		return u, err
	}
	var records []*metastore.Record
	if open, _ := store.LogState(); !open {
		if records, err = store.Unlogged(ctx); err != nil {
			return u, err
		}
	}
	for _, m := range store.Mounts() {
		records = append(records, store.Records(m.ID)...)
	}
	for _, r := range records {
		if r.IsChange() && r.Held == "" && !store.AwaitsClose(r) { // the caller of a held one has had no answer
			u.Changes, u.Example = u.Changes+1, store.PathsOf(r)[0]
		}
	}
	withheld, err := store.Withheld(ctx)
	for _, f := range withheld {
		u.Changes, u.Example = u.Changes+1, f.Path
	}
	return u, err
}

// Journal is what the folders of a master hold. The zero value stands for empty ones.
type Journal struct {
	Cluster  string
	Members  []string // their journal addresses
	Moved    bool     // this master is among them, at another address than the configured one
	Stranded bool     // there is no journal, but a metastore

	// Unused reports whether the namespace is proved to hold nothing of a user's. The master may have run as one of the users.
	Unused func(users ...string) bool
}

// smallBytes is more than the metastore of a namespace that has never been used.
const smallBytes = 32 << 20

// Small reports whether a namespace is small, can be read and passes a test. A master may be at work in its folders.
func Small(journal, metaDir string, test func(*metastore.Store) bool) (passes bool) {
	var size int64
	filepath.WalkDir(metaDir, func(_ string, e fs.DirEntry, err error) error { // view meets the errors again
		if err != nil {
			return nil
		}
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size > 0 && size <= smallBytes && view(journal, metaDir, func(store *metastore.Store) error {
		passes = test(store)
		return nil
	}) == nil && passes
}
