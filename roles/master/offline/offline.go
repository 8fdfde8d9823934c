// Package offline works on the files of a master without asking that master. It inspects the journal and the metastore, dumps the
// journal as text, writes and checks backups, and sets the folders aside.
package offline

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/metastore/metapb"
	"goosefs/raftlog"
	"goosefs/ufs/frozen"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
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

// CommandName is the file that [DumpJournal] makes, for people who look for what happened.
const CommandName = "edits.txt"

// DumpJournal writes each command from index start on and before end to a file in the folder out, as a line of JSON. An end of 0 is
// none. It returns how many there were.
func DumpJournal(journal, out string, start, end uint64) (n int, err error) {
	if err := os.MkdirAll(out, 0o700); err != nil {
		return 0, err
	}
	f, err := os.OpenFile(filepath.Join(out, CommandName), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriter(f)
	err = raftlog.ReadJournal(journal, func(e raftlog.JournalEntry) error {
		if e.Index < start || end > 0 && e.Index >= end {
			return nil
		}
		line, err := DumpLine(e)
		if err == nil {
			n++
			_, err = fmt.Fprintf(w, "%s\n", line)
		}
		return err
	})
	return n, errors.Join(err, w.Flush(), f.Close())
}

// DumpLine is an entry as JSON, without the values of secret options.
func DumpLine(e raftlog.JournalEntry) ([]byte, error) {
	entry := struct {
		Index   uint64          `json:"index"`
		Term    uint64          `json:"term"`
		Command json.RawMessage `json:"command,omitempty"`
		Unknown string          `json:"unknown,omitempty"` // why the command cannot be shown
	}{Index: e.Index, Term: e.Term}
	var c metapb.Command
	if err := proto.Unmarshal(e.Command, &c); err != nil {
		entry.Unknown = err.Error()
		return json.Marshal(entry)
	}
	mask(&c)
	text, err := protojson.Marshal(&c)
	if err != nil {
		return nil, err
	}
	entry.Command = text
	return json.Marshal(entry)
}

// mask hides what is secret of mounts and access keys, and the bytes of files.
func mask(c *metapb.Command) {
	hide := func(options []*metapb.Pair, hidden []string) {
		for _, o := range options {
			if o.Value = []byte(secrets.MaskURI(string(o.Value))); conf.IsSecret(o.Name) || slices.Contains(hidden, o.Name) {
				o.Value = []byte("******")
			}
		}
	}
	if m := c.GetAddMount(); m != nil {
		m.Ufs = secrets.MaskURI(m.Ufs)
		hide(m.Options, m.Secrets)
	}
	for _, m := range c.GetReplaceSecrets().GetMounts() {
		m.Ufs = secrets.MaskURI(m.Ufs)
		hide(m.Options, m.Secrets)
	}
	if m := c.GetPublishFile(); m != nil {
		m.Content = nil
	}
	if m := c.GetPutObject(); m != nil {
		m.Content = nil
	}
	for _, k := range append(c.GetReplaceSecrets().GetKeys(), c.GetAddAccessKey().GetKey()) {
		if k != nil {
			k.Secret = "******"
		}
	}
	if m := c.GetUpdateMount(); m != nil {
		hide(m.Options, m.Secrets)
	}
	if m := c.GetSetNamespace(); m != nil {
		hide(m.SetOptions, m.Secrets)
	}
}
