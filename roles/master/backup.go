package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/offline"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs/hidden"

	"github.com/klauspost/compress/gzip"
)

// A backup is an image of the namespace in one compressed file. A new cluster can begin with it. That has another cluster id, and
// so a history of its own: what workers and mounts have cached since the backup is not mistaken for what the new cluster has.

const (
	backupPrefix = hidden.BackupPrefix
	backupSuffix = hidden.BackupSuffix
)

// backupDone is a backup that is on the disk.
type backupDone struct {
	path    string
	entries int64 // files, directories and mounts
}

// backup writes one into the folder dir, whole or not at all.
func (m *Master) backup(ctx context.Context, dir string) (done backupDone, err error) {
	dir, err = filepath.Abs(cmp.Or(dir, m.options.BackupDir))
	if err != nil {
		return done, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return done, err
	}
	now := m.core.Now().UTC()
	done.path = filepath.Join(dir, fmt.Sprintf("%s%s-%d%s", backupPrefix, now.Format(time.DateOnly), now.UnixMilli(), backupSuffix))
	f, err := os.CreateTemp(dir, "."+backupPrefix+"*")
	if err != nil {
		return done, err
	}
	done.entries, err = m.writeBackup(ctx, f)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), done.path)
	}
	if err != nil {
		return done, errors.Join(err, os.Remove(f.Name()))
	}
	return done, host.SyncDir(dir)
}

// writeBackup writes the namespace as it is now, and returns the number of its entries.
func (m *Master) writeBackup(ctx context.Context, w io.Writer) (entries int64, err error) {
	if err := m.purge(ctx); err != nil && ctx.Err() == nil { // an image has the free pages, too
		m.log.Warn("this backup may hold secrets in clear", "err", err)
	}
	snapshot, err := m.core.Store.Snapshot()
	if err != nil {
		return 0, err
	}
	image := snapshot.(*metastore.Image)
	defer image.Close()
	return image.Entries, offline.WriteBackup(&contextWriter{ctx, w}, image, sealAuthority(m.options, m.core.Store))
}

// sealAuthority returns what a restored cluster needs so that the hosts of this one accept it.
func sealAuthority(o Options, store *metastore.Store) (a offline.BackupAuthority) {
	network, secured := o.Network.(*wire.TLS)
	if !secured || network.Folder.Dir() == "" || network.Folder.Load().Authority == nil {
		return ""
	}
	files, err := pki.Read(network.Folder.Dir())
	keys, bad := secrets.ReadKeys(o.KeyFile)
	if o.KeyFile == "" {
		bad = errors.New(sources.SealingProperty + " is not set")
	}
	if err = cmp.Or(err, bad); err == nil {
		revoked, _ := pki.ParseRevoked([]byte(rootXattr(store, core.RevokedXattr))) // the folder follows this list, and logs if it cannot
		files[pki.RevokedFile] = network.Folder.Load().Revoked.With(revoked).Encode()
		a, err = offline.SealBackup(files, keys)
	}
	if err != nil {
		o.Log.Warn("this backup lacks the certificate authority: keep a copy of its folder", "folder", network.Folder.Dir(), "err", err)
	}
	return a
}

// contextWriter fails once ctx has ended, between two writes.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (c *contextWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}

// backupToRestore returns the backup that a new cluster is to begin with, or "".
func backupToRestore(o Options) string {
	staged := offline.StagedBackup(o.JournalDir)
	if _, err := os.Stat(staged); errors.Is(err, fs.ErrNotExist) {
		return o.Restore
	}
	return staged
}

// dropStaged removes the copy that goosefs join has made of a backup, so that it is restored only once.
func dropStaged(journal string) error {
	err := os.Remove(offline.StagedBackup(journal))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, host.SyncDir(journal))
}

// prepareStore makes the store's folder ready for a journal that is made now: of a cluster that begins with a backup it
// holds that.
func (m *Master) prepareStore(mode membership.Mode, file string) error {
	if file == "" {
		return nil
	}
	if mode == membership.Join {
		m.log.Info("ignoring the backup: this master joins an existing cluster", "file", file)
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return fmt.Errorf("restore from %s: %w", file, err)
	}
	if err := os.RemoveAll(m.options.MetaDir); err != nil { // of a try before
		return err
	}
	store, err := metastore.Open(m.options.MetaDir, m.options.storeOptions())
	if err != nil {
		return err
	}
	if err = store.Restore(z); err == nil {
		err = errors.Join(store.MarkRestored(), store.SkipIDs(membership.RandomID()), noteRestored(store, m.options.hasTLS(), m.core.Now(), m.log))
	}
	if err == nil {
		logParked(store, m.log)
	}
	if err := errors.Join(err, store.Close()); err != nil {
		return fmt.Errorf("restore from %s: %w", file, err)
	}
	m.log.Info("restored the cluster from a backup", "file", file)
	return nil
}

// mostLogged is how many files without bytes a restore names.
const mostLogged = 100

// lostInRestore reports whether a record, which may be nil, is a put of a backup that is parked for its bytes.
func lostInRestore(r *metastore.Record) bool {
	return r != nil && r.Restored && r.Park == metastore.BytesLost
}

// logParked says which changes of a backup wait for a decision.
func logParked(store *metastore.Store, log *slog.Logger) {
	var files, bytes, destructive int64
	for _, mount := range store.Mounts() {
		destructive += int64(store.Parked(mount.ID, metastore.Restored))
		for _, r := range store.Records(mount.ID) {
			if !lostInRestore(r) {
				continue
			}
			if files, bytes = files+1, bytes+r.Length; files <= mostLogged {
				at := store.PathsOf(r)[0]
				log.Warn("the backup lacks the bytes of a pending file", "path", at, "bytes", r.Length, "command", writeback.DropCommand(at))
			}
		}
	}
	if files > 0 {
		log.Warn("pending files without bytes are parked, and hold back later changes such as empty files, _SUCCESS, renames and removals: "+
			"write each file again, or run its command, which drops it and keeps what the source has; goosefs fs resolve lists them",
			"files", files, "bytes", bytes)
	}
	if destructive > 0 {
		log.Warn("pending renames and removals are parked, and hold back the changes that depend on them: goosefs fs resolve lists them", "changes", destructive)
	}
}

// backUpDaily makes a backup every day at the configured time, for as long as this master leads, and deletes old ones.
func (m *Master) backUpDaily(t *core.Term) {
	for retry.Sleep(t.Ctx, nextDaily(m.core.Now(), m.options.DailyBackup).Sub(m.core.Now())) {
		done, err := m.backup(t.Ctx, "")
		if err != nil {
			m.log.Error("daily backup failed", "dir", m.options.BackupDir, "err", err)
			continue
		}
		m.log.Info("daily backup", "file", done.path, "entries", done.entries)
		if err := retain(filepath.Dir(done.path), m.options.BackupsRetained); err != nil {
			m.log.Warn("cannot delete old backups", "dir", m.options.BackupDir, "err", err)
		}
	}
}

// nextDaily is the next moment after now that is so long after midnight, UTC.
func nextDaily(now time.Time, after time.Duration) time.Time {
	next := now.UTC().Truncate(24 * time.Hour).Add(after)
	if !next.After(now) {
		next = next.Add(24 * time.Hour)
	}
	return next
}

// retain deletes all but the n newest backups in dir.
func retain(dir string, n int) error {
	paths, err := host.FindIn(dir, backupPrefix+"*"+backupSuffix)
	if err != nil || n <= 0 {
		return err
	}
	slices.SortFunc(paths, func(a, b string) int { return cmp.Compare(backupTime(b), backupTime(a)) })
	for _, path := range paths[min(n, len(paths)):] {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// backupTime is when a backup was made, by its name: digits of equal length, so texts can be compared.
func backupTime(path string) string {
	name := strings.TrimSuffix(filepath.Base(path), backupSuffix)
	return name[strings.LastIndexByte(name, '-')+1:]
}
