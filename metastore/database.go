package metastore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

const (
	// mapBytes of address space (not memory) are reserved, so that the database
	// can grow without waiting for readers to leave. (0 where int is too small.)
	// Where the process may have less, mapSize decides.
	mapBytes = (64 << 30) & math.MaxInt

	// lockWait is how long a process that is just ending may still hold the file.
	lockWait = 5 * time.Second

	tempPattern = databaseName + ".*.tmp"
)

// Damage is the panic of a store that finds its own records unreadable, or a
// contract of the log broken. Going on would make members differ.
type Damage struct {
	What string
	Err  error
}

func (d *Damage) Error() string {
	if d.Err == nil {
		return "metastore: damaged: " + d.What
	}
	return fmt.Sprintf("metastore: damaged: %s: %v", d.What, d.Err)
}

func (d *Damage) Unwrap() error { return d.Err }

// openDatabase opens a database file, whatever it holds. A file that is not a
// database is an error. One with damaged pages makes bbolt panic, on a goroutine
// of its own, with the page's number: the member's folder has to go, and it gets
// an image from another member.
//
// The list of free pages is written with each commit, which is once in some
// seconds: without it every page of the tree would have to be read now.
func openDatabase(path string) (*bbolt.DB, error) {
	for size := mapSize(addressSpace()); ; size /= 2 {
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{
			Timeout:         lockWait,
			FreelistType:    bbolt.FreelistMapType,
			InitialMmapSize: size,
		})
		switch {
		case err == nil:
			return db, nil
		case size == 0 || !errors.Is(err, unix.ENOMEM):
			return nil, fmt.Errorf("open %s: %w", path, err)
		}
	}
}

// mapSize is how much to reserve if the process may have limit bytes of address
// space: a quarter, because the program needs some, and during a restore there
// are two databases.
func mapSize(limit uint64) int { return int(min(limit/4, mapBytes)) }

// addressSpace is the limit that ulimit -v sets.
func addressSpace() uint64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err != nil {
		return math.MaxUint64
	}
	return limit.Cur
}

// layOut makes the buckets of a new database, and leaves another one alone.
func layOut(db *bbolt.DB, program string) error {
	isNew := false
	err := db.View(func(tx *bbolt.Tx) error {
		k, _ := tx.Cursor().First()
		isNew = k == nil
		return nil
	})
	if err != nil || !isNew {
		return err
	}
	return db.Update(func(tx *bbolt.Tx) error {
		for _, sp := range spaces() {
			if _, err := tx.CreateBucket(sp.bucket()); err != nil {
				return err
			}
		}
		if _, err := tx.CreateBucket([]byte(metaBucket)); err != nil {
			return err
		}
		return writeState(tx, state{format: firstFormat}, program)
	})
}

// addSpaces makes the buckets that a database of an earlier version lacks.
func addSpaces(db *bbolt.DB) error {
	var lacking []space
	err := db.View(func(tx *bbolt.Tx) error {
		for _, sp := range []space{jobs, reserved, contents, pending, numbers, lists, sources, multiparts, uploaded, accessKeys, recent, vanished, sharing, queues} {
			if tx.Bucket([]byte(metaBucket)) != nil && tx.Bucket(sp.bucket()) == nil {
				lacking = append(lacking, sp)
			}
		}
		return nil
	})
	if err != nil || len(lacking) == 0 {
		return err
	}
	return db.Update(func(tx *bbolt.Tx) error {
		for _, sp := range lacking {
			if _, err := tx.CreateBucket(sp.bucket()); err != nil {
				return err
			}
		}
		return nil
	})
}

// readState reads the state record and refuses databases of a newer program.
func readState(tx *bbolt.Tx, r *metapb.State) error {
	meta := tx.Bucket([]byte(metaBucket))
	if meta == nil {
		return errors.New("not a metastore: no state")
	}
	unmarshal(meta.Get([]byte(stateKey)), r)
	if err := checkReadable(r); err != nil {
		return err
	}
	for _, sp := range spaces() {
		if tx.Bucket(sp.bucket()) == nil {
			return fmt.Errorf("not a metastore: no %s", sp.bucket())
		}
	}
	if r.Format < firstFormat {
		return fmt.Errorf("unknown format %d", r.Format)
	}
	return nil
}

func writeState(tx *bbolt.Tx, st state, program string) error {
	record := stateRecord(st)
	record.Program = program
	return tx.Bucket([]byte(metaBucket)).Put([]byte(stateKey), marshal(record))
}

func stateRecord(st state) *metapb.State {
	return &metapb.State{
		Format: uint32(st.format), Applied: st.applied, Commands: st.commands,
		NextContainer: st.nextContainer, NextMount: st.nextMount,
		Files: st.files, Dirs: st.dirs, Trash: st.trash, Unpersisted: st.unpersisted,
		HashLow: st.sum.low, HashHigh: st.sum.high,
		LogOpen: st.log.open, LastRecord: st.log.last, LastRemoval: st.log.lastRemoval, Guarded: st.log.guarded, Restored: st.log.restored,
		Sessions: st.sessions.ids(), LockLeases: st.lockLeases.ids(), Grants: st.grants.records(), PatchBytes: st.patchBytes,
		MountChanges: st.secrets.MountChanges, Sealed: st.secrets.Sealed, Purges: st.secrets.Purges,
	}
}

func stateOf(r *metapb.State) state {
	return state{
		format: int(r.Format), applied: r.Applied, commands: r.Commands,
		nextContainer: r.NextContainer, nextMount: r.NextMount,
		files: r.Files, dirs: r.Dirs, trash: r.Trash, unpersisted: r.Unpersisted,
		sum:      sum{low: r.HashLow, high: r.HashHigh},
		log:      logState{open: r.LogOpen, last: r.LastRecord, lastRemoval: r.LastRemoval, guarded: r.Guarded, restored: r.Restored},
		sessions: sessionSetOf(r.Sessions), lockLeases: sessionSetOf(r.LockLeases), grants: grantsOf(r.Grants), patchBytes: r.PatchBytes,
		secrets: SecretsState{MountChanges: r.MountChanges, Sealed: r.Sealed, Purges: r.Purges},
	}
}

// removeLeftovers deletes images and copies that a crash left half written.
func removeLeftovers(dir string) error {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if old, _ := filepath.Match(tempPattern, f.Name()); old {
			err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return err
}

// CheckFormat returns the error of [Open] for a folder that a newer program has written. A master may be at work there, so it reads the
// database's pages itself: bbolt would wait for that master's lock. Damage is left to Open.
func CheckFormat(dir string) error {
	f, err := os.Open(filepath.Join(dir, databaseName))
	if err != nil {
		return err
	}
	defer f.Close()
	var r metapb.State
	if proto.Unmarshal(peekState(f), &r) != nil {
		return nil
	}
	return checkReadable(&r)
}

func checkReadable(r *metapb.State) error {
	if r.Format > Format {
		return &NewerError{What: "The namespace", Format: int(r.Format), Program: r.Program}
	}
	return nil
}

// CheckImage reads an image to its last byte and no further. It returns the error of [Store.Restore] for one that is short, damaged or too new.
func CheckImage(r io.Reader) error {
	_, err := copyImage(io.Discard, r)
	return err
}

// The layout of version 2 of bbolt's files, in bytes. Numbers have the host's byte order.
const (
	pageHead   = 16 // id (8), flags (2), elements (2), further pages (4)
	pageItem   = 16 // of a branch: offset (4), key length (4), page (8); of a leaf: flags (4), offset (4), key length (4), value length (4)
	bucketHead = 16 // root page (8), sequence (8). With a root of 0 the page follows
	branchPage = 1

	metaPageSize, metaRoot, metaTransaction, metaEnd = pageHead + 8, pageHead + 16, pageHead + 48, pageHead + 56

	peekBytes = 1 << 20 // of a page, at most
	peekDepth = 8
)

// peekState returns the state record of the last commit, or nil.
func peekState(f io.ReaderAt) (record []byte) {
	defer func() { _ = recover() }() // an offset in a damaged page is out of range
	order := binary.NativeEndian
	read := func(at uint64, n int) []byte {
		b := make([]byte, n)
		n, _ = f.ReadAt(b, int64(at))
		return b[:n:n]
	}
	meta := read(0, metaEnd)
	size := uint64(order.Uint32(meta[metaPageSize:]))
	if other := read(size, metaEnd); order.Uint64(other[metaTransaction:]) > order.Uint64(meta[metaTransaction:]) {
		meta = other
	}
	get := func(bucket []byte, key string) []byte {
		page, next := bucket[bucketHead:], order.Uint64(bucket)
		for range peekDepth {
			if next != 0 {
				page = read(next*size, peekBytes)
			}
			next = 0
			for i := range int(order.Uint16(page[10:])) {
				item := page[pageHead+i*pageItem:]
				if order.Uint16(page[8:]) == branchPage {
					if i == 0 || bytes.Compare(item[order.Uint32(item):][:order.Uint32(item[4:])], []byte(key)) <= 0 {
						next = order.Uint64(item[8:])
					}
				} else if pair, n := item[order.Uint32(item[4:]):], order.Uint32(item[8:]); string(pair[:n]) == key {
					return pair[n:][:order.Uint32(item[12:])]
				}
			}
			if next == 0 {
				break
			}
		}
		return nil
	}
	return get(get(meta[metaRoot:], metaBucket), stateKey)
}

const (
	// mappedMost is how much of the database may count as this process's memory.
	// Pages of the mapping that were read stay resident, in the end all of them.
	mappedMost = 256 << 20

	mappedCheck = 2 * time.Second
)

// trimMapping takes the pages of the database out of this process's memory if
// there are more than most, in bytes. They stay in the kernel's page cache, which
// takes them back when it needs room; who reads one again maps it again. It says
// whether it did so.
func trimMapping(db *bbolt.DB, most int64) bool {
	if residentFile() <= most {
		return false
	}
	var size int64 // not that of the file at db.Path(), which is the name that a restored database was received under
	if err := db.View(func(tx *bbolt.Tx) error { size = tx.Size(); return nil }); err != nil {
		return false
	}
	page := int64(os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MADVISE, db.Info().Data, uintptr(size/page*page), unix.MADV_DONTNEED)
	return errno == 0 // an error leaves all as it is
}

// residentFile is how many bytes of mapped files are in this process's memory; 0
// if the kernel does not say.
func residentFile() int64 {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(b))
	if len(fields) < 3 {
		return 0
	}
	pages, err := strconv.ParseInt(fields[2], 10, 64)
	if err != nil {
		return 0
	}
	return pages * int64(os.Getpagesize())
}
