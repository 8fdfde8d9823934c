package metastore

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// An image is the database between a head and a checksum:
//
//	magic (8) · format (4) · applied index (8) · length (8) · database · crc32c of all before (4)
//
// Numbers are big endian.
const (
	imageMagic    = "goosemds"
	imageHeadSize = len(imageMagic) + 4 + 8 + 8
)

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// Snapshot returns an image of the state at the last applied index. It is also
// an io.Closer and must be closed: until then the database reuses no space. The
// image does not change while commands are applied.
func (s *Store) Snapshot() (io.WriterTo, error) {
	f, err := s.flushed(func() {})
	if err != nil {
		return nil, err
	}
	return &Image{Applied: f.state.applied, Entries: f.state.files + f.state.dirs + int64(len(f.mounts)), format: f.state.format, tx: f.tx}, nil
}

// flushedState is a transaction that sees exactly the last applied state, and
// what memory holds beside it.
type flushedState struct {
	tx     *bbolt.Tx
	state  state
	mounts mountTable
	jobs   jobTable
}

// flushed writes all changes down, opens such a transaction, and calls also, which
// may read what mu guards. Commands wait meanwhile.
func (s *Store) flushed(also func()) (f flushedState, err error) {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.batch.Lock()
	defer s.batch.Unlock()
	if err := s.usable(); err != nil {
		return f, err
	}
	if err := s.writeFrozen(); err != nil { // what was left for want of space
		return f, err
	}
	s.freeze()
	if err := s.writeFrozen(); err != nil {
		return f, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	tx, err := s.bolt.Begin(false)
	also()
	return flushedState{tx: tx, state: s.state, mounts: s.mounts, jobs: s.jobs}, err
}

// Image is the state at one index, ready to be sent to another member. It is
// used by one goroutine.
type Image struct {
	Applied uint64
	Entries int64 // files, directories and mounts in it
	format  int
	tx      *bbolt.Tx
}

// WriteTo writes the image. When it fails, the number of bytes is only about
// right.
func (i *Image) WriteTo(w io.Writer) (int64, error) {
	if i.tx == nil {
		return 0, os.ErrClosed
	}
	out := &checkedWriter{to: bufio.NewWriterSize(w, 1<<20)}
	head := append(make([]byte, 0, imageHeadSize), imageMagic...)
	head = binary.BigEndian.AppendUint32(head, uint32(i.format))
	head = binary.BigEndian.AppendUint64(head, i.Applied)
	head = binary.BigEndian.AppendUint64(head, uint64(i.tx.Size()))
	// The buffer keeps the first error of writing for Flush.
	out.Write(head)
	_, err := i.tx.WriteTo(out)
	out.Write(binary.BigEndian.AppendUint32(nil, out.crc))
	return out.n, errors.Join(err, out.to.Flush())
}

// Close lets go of the state.
func (i *Image) Close() error {
	if i.tx == nil {
		return nil
	}
	err := i.tx.Rollback()
	i.tx = nil
	return err
}

// checkedWriter counts and sums what goes through it.
type checkedWriter struct {
	to  *bufio.Writer
	n   int64
	crc uint32
}

func (w *checkedWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.n += int64(n)
	w.crc = crc32.Update(w.crc, castagnoli(), p[:n])
	return n, err
}

// checkedReader sums what goes through it, and takes an early end for what it is.
type checkedReader struct {
	from io.Reader
	crc  uint32
}

func (r *checkedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.crc = crc32.Update(r.crc, castagnoli(), p[:n])
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Restore replaces the whole state by an image that Snapshot wrote. The image is
// received into a file of its own and verified first: if it is short, damaged,
// or not an image, the error says so and the old state stays. When it returns
// nil the new state is durable, and Applied is the image's index.
func (s *Store) Restore(r io.Reader) error {
	temp, err := s.receive(r)
	if err == nil {
		err = s.adopt(temp)
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", s.path, err)
	}
	return nil
}

// receive writes the image's database to a file beside the store's own, and opens
// it.
func (d *database) receive(r io.Reader) (*bbolt.DB, error) {
	f, err := os.CreateTemp(filepath.Dir(d.path), tempPattern)
	if err != nil {
		return nil, err
	}
	applied, err := copyImage(f, r)
	if err == nil {
		err = f.Sync()
	}
	var db *bbolt.DB
	if err = errors.Join(err, f.Close()); err == nil {
		db, err = openReceived(f.Name(), applied)
	}
	if err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	return db, nil
}

// copyImage copies the database out of an image and returns its applied index.
func copyImage(w io.Writer, r io.Reader) (applied uint64, err error) {
	in := &checkedReader{from: r}
	head := make([]byte, imageHeadSize)
	if _, err := io.ReadFull(in, head); err != nil {
		return 0, fmt.Errorf("the image's head: %w", err)
	}
	if string(head[:len(imageMagic)]) != imageMagic {
		return 0, fmt.Errorf("not an image: it begins with %q", head[:len(imageMagic)])
	}
	numbers := head[len(imageMagic):]
	switch v := binary.BigEndian.Uint32(numbers); {
	case v > Format:
		return 0, &NewerError{What: "The image", Format: int(v)}
	case v < firstFormat:
		return 0, fmt.Errorf("unknown format %d", v)
	}
	applied = binary.BigEndian.Uint64(numbers[4:])
	length := int64(binary.BigEndian.Uint64(numbers[12:]))
	if n, err := io.CopyN(w, in, length); err != nil {
		return 0, fmt.Errorf("byte %d of the image's %d: %w", n, length, err)
	}
	want := in.crc
	tail := make([]byte, 4)
	if _, err := io.ReadFull(in, tail); err != nil {
		return 0, fmt.Errorf("the image's checksum: %w", err)
	}
	if got := binary.BigEndian.Uint32(tail); got != want {
		return 0, fmt.Errorf("the image is damaged: checksum %08x, its bytes have %08x", got, want)
	}
	return applied, nil
}

// openReceived opens a received database if it is one, of the right index.
func openReceived(path string, applied uint64) (*bbolt.DB, error) {
	db, err := openDatabase(path)
	if err != nil {
		return nil, err
	}
	if err := addSpaces(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	err = db.View(func(tx *bbolt.Tx) error {
		var record metapb.State
		if err := readState(tx, &record); err != nil {
			return err
		}
		if record.Applied != applied {
			return fmt.Errorf("an image of index %d with a database of index %d", applied, record.Applied)
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// adopt puts a received database into the place of the store's own. An error
// from before the rename leaves the old state; one from after it ends the store,
// as nobody could say which of the two a restart would find.
func (s *Store) adopt(db *bbolt.DB) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.batch.Lock()
	defer s.batch.Unlock()
	err, temp := s.usable(), db.Path()
	if err == nil {
		err = os.Rename(temp, s.path)
	}
	if err != nil {
		return errors.Join(err, db.Close(), os.Remove(temp))
	}
	old := s.bolt // changes only under batch
	if err := errors.Join(s.options.disk.syncDir(filepath.Dir(s.path)), s.load(db)); err != nil {
		s.fail(err)
		return err
	}
	s.closeReplaced(old)
	return nil
}

// closeReplaced closes a database when no read and no image uses it any more.
func (d *database) closeReplaced(old *bbolt.DB) {
	d.closing.Go(func() {
		if err := old.Close(); err != nil {
			d.options.Log.Warn("cannot close the replaced database", "err", err)
		}
	})
}

const (
	// purgedKey, in the meta bucket, is how many purges this file has had. It is not part of the state: members differ in it. An image
	// carries it along with the free pages that it is about.
	purgedKey = "purged"

	rewriteBytes = 16 << 20 // in one transaction
)

// Purged is the argument of the last [Store.Rewrite] of the database. While it is less than [SecretsState.Purges], its free pages may
// hold secrets in an earlier form.
func (d *database) Purged() uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.purged
}

func readPurged(tx *bbolt.Tx) uint64 {
	if b := tx.Bucket([]byte(metaBucket)).Get([]byte(purgedKey)); len(b) == 8 {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// Rewrite replaces the database by a copy of its records, so that nothing of what was deleted or replaced before the call stays in
// its file. Reads and commands go on meanwhile; flushes wait. After a crash the old file is there, or the new one.
func (d *database) Rewrite(ctx context.Context, purged uint64) error {
	if err := d.Checkpoint(); err != nil {
		return err
	}
	d.flushing.Lock() // so the database does not change
	defer d.flushing.Unlock()
	if err := d.usable(); err != nil {
		return err
	}
	d.mu.RLock()
	old := d.bolt
	d.mu.RUnlock()
	db, err := d.copyDatabase(ctx, old, purged)
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", d.path, err)
	}
	d.batch.Lock()
	d.mu.Lock()
	d.bolt, d.purged = db, purged
	d.mu.Unlock()
	d.batch.Unlock()
	d.closeReplaced(old)
	if err := d.options.disk.syncDir(filepath.Dir(d.path)); err != nil {
		return d.fail(err) // a restart might find the old file, which gets no more flushes
	}
	return nil
}

// copyDatabase copies the records into a new file, and gives that the database's name.
func (d *database) copyDatabase(ctx context.Context, from *bbolt.DB, purged uint64) (*bbolt.DB, error) {
	info, err := os.Stat(d.path)
	if err != nil {
		return nil, err
	}
	// Twice the size: the journal may be on the same disk.
	if free, _, err := d.options.disk.free(d.path); err == nil && free < 2*info.Size() {
		return nil, fmt.Errorf("%d bytes are free and %d are needed: %w", free, 2*info.Size(), syscall.ENOSPC)
	}
	f, err := os.CreateTemp(filepath.Dir(d.path), tempPattern)
	if err != nil {
		return nil, err
	}
	f.Close() // it is empty
	db, err := openDatabase(f.Name())
	if err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	err = from.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error { return d.copyBucket(ctx, db, name, b) })
	})
	if err == nil {
		err = db.Update(func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte(metaBucket)).Put([]byte(purgedKey), binary.BigEndian.AppendUint64(nil, purged))
		})
	}
	if err == nil {
		err = os.Rename(f.Name(), d.path)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close(), os.Remove(f.Name()))
	}
	return db, nil
}

func (d *database) copyBucket(ctx context.Context, to *bbolt.DB, name []byte, from *bbolt.Bucket) error {
	cursor := from.Cursor()
	k, v := cursor.First()
	part := func() error {
		tx, err := to.Begin(true)
		if err != nil {
			return err
		}
		defer tx.Rollback() // does nothing after Commit
		b, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		b.FillPercent = 0.9
		for size := 0; k != nil && size < d.options.rewriteBytes; k, v = cursor.Next() {
			if err := b.Put(k, v); err != nil {
				return err
			}
			size += len(k) + len(v)
		}
		return d.options.disk.commit(tx)
	}
	for {
		if err := errors.Join(part(), ctx.Err()); err != nil || k == nil {
			return err
		}
		trimMapping(from.Tx().DB(), mappedMost)
	}
}
