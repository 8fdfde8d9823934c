package metastore

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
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
