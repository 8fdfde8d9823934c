package metastore

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"goosefs/internal/host"
	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// Options are a store's settings; the zero value is usable.
type Options struct {
	// BlockSize is that of files whose command names none. It takes part in what
	// commands do, so it must be the same on all members. DefaultBlockSize if 0.
	BlockSize int64
	// Changes are flushed after this long (2 s if 0) or when there are so many
	// (100,000 if 0), whichever comes first.
	FlushInterval time.Duration
	FlushChanges  int
	// HashEvery is after how many commands a hash is kept (1,024 if 0), the same
	// on all members.
	HashEvery int
	// ChangesKept is how many of the latest changes [Store.Changes] can return.
	ChangesKept int
	// Program is the version of this program, for messages of older ones that cannot read what it writes.
	Program string
	// Owner and Group of "/" until it is mounted.
	Owner, Group string
	// Log is told of flushes that fail; nil is silence.
	Log *slog.Logger

	disk disk
	// A listing goes by pages of listPage inodes; tests make them small, and act
	// between two.
	listPage int
	between  func()
	// rewriteBytes is how much one transaction of a Rewrite copies.
	rewriteBytes int
}

// disk is what a store asks of its disk beside bbolt's reading and writing; tests
// make it fail.
type disk struct {
	commit  func(*bbolt.Tx) error // writes and syncs the changes of a flush
	syncDir func(dir string) error
	free    func(path string) (bytes, files int64, err error)
}

func (o *Options) setDefaults() {
	o.BlockSize = cmp.Or(o.BlockSize, DefaultBlockSize)
	o.FlushInterval = cmp.Or(o.FlushInterval, 2*time.Second)
	o.FlushChanges = cmp.Or(o.FlushChanges, 100_000)
	o.HashEvery = cmp.Or(o.HashEvery, hashEvery)
	o.listPage = cmp.Or(o.listPage, listPage)
	o.rewriteBytes = cmp.Or(o.rewriteBytes, rewriteBytes)
	if o.between == nil {
		o.between = func() {}
	}
	if o.disk.commit == nil {
		o.disk.commit = (*bbolt.Tx).Commit
	}
	if o.disk.syncDir == nil {
		o.disk.syncDir = host.SyncDir
	}
	if o.disk.free == nil {
		o.disk.free = host.FreeSpace
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
}

// Store is the namespace. Apply and Restore are called by one goroutine, the
// log's; everything else by any.
//
// It consists of parts, which share the [core] and know nothing else of the store. Its own methods are those that need the inodes, or
// several parts. Locks are taken in this order: walking, database.flushing, database.batch, core.mu, and last those of usage and cache.
type Store struct {
	core
	database
	writeBackLog
	mountList
	jobList
	feed

	cache inodeCache
	usage usage
	// walking is held for one page of the walk, see [Store.findUnfinished].
	walking sync.Mutex

	// Guarded by mu:
	ops        opIndex
	unfinished unfinished
	newer      *NewerError // of a command that ended the store: no other one is applied
}

// core is what all parts of a store share: the settings, the lock, and the counters of the state.
type core struct {
	options Options

	// mu guards the state, here and in the other parts; readers share it. It is never held during a write to the database.
	mu     sync.RWMutex
	state  state
	closed bool
	hashes []StateHash // the most recent ones, oldest first
	// inherited is the time of the last remembered operation that another process applied.
	inherited int64
}

// state is all that is not an entry: metapb.State, which says what is what.
type state struct {
	format                   int
	applied, commands        uint64
	nextContainer, nextMount int64
	files, dirs              int64
	trash, unpersisted       int64
	sum                      sum
	log                      logState
	sessions, lockLeases     sessionSet
	grants                   *grantSet
	patchBytes               int64 // of the sources whose bytes are here
	secrets                  SecretsState
}

const databaseName = "metastore.db"

// Open opens the store in the folder dir, and makes both if they are not there.
// A new store has one directory, "/", and no mount.
func Open(dir string, o Options) (*Store, error) {
	o.setDefaults()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s := &Store{core: core{options: o}}
	s.database = newDatabase(&s.core, filepath.Join(dir, databaseName))
	s.feed = feed{core: &s.core, file: filepath.Join(dir, feedName), most: max(0, o.ChangesKept)}
	s.writeBackLog.core, s.mountList.core, s.jobList.core = &s.core, &s.core, &s.core
	if err := removeLeftovers(dir); err != nil {
		return nil, err
	}
	db, err := openDatabase(s.path)
	if err != nil {
		return nil, err
	}
	if err := s.start(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	s.loadFeed()
	go s.flushLoop()
	return s, nil
}

// start loads the database; a new one gets its buckets and its root.
func (s *Store) start(db *bbolt.DB) error {
	if err := layOut(db, s.options.Program); err != nil {
		return fmt.Errorf("make %s: %w", s.path, err)
	}
	if err := addSpaces(db); err != nil {
		return fmt.Errorf("extend %s: %w", s.path, err)
	}
	if err := s.load(db); err != nil {
		return err
	}
	if s.state.dirs > 0 {
		return nil
	}
	s.makeRoot()
	return s.flush()
}

// Close flushes and closes the store. It waits for images to be closed. Reads
// after it fail with os.ErrClosed.
func (s *Store) Close() error {
	s.mu.Lock()
	closed := s.closed
	s.closed = true
	s.mu.Unlock()
	if closed {
		return nil
	}
	close(s.stop)
	<-s.stopped
	err := errors.Join(s.flush(), s.bolt.Close())
	s.closing.Wait()
	s.saveFeed()
	return err
}

// makeRoot gives an empty store its root. Its times and owner are set when it
// is mounted.
func (s *Store) makeRoot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.treeLocked()
	defer t.close()
	s.state.nextContainer = firstContainer
	s.state.nextMount = 1
	t.insert(&Inode{
		ID: t.newID(), ParentID: trashID, Dir: true, Completed: true,
		Mode: defaultDirMode, Owner: s.options.Owner, Group: s.options.Group,
	})
}

// load takes over what the database holds.
func (s *Store) load(db *bbolt.DB) error {
	table, work := mountTable{}, jobTable{}
	var known opIndex
	var log *logIndex
	var record metapb.State
	var purged uint64
	err := db.View(func(tx *bbolt.Tx) error {
		if err := readState(tx, &record); err != nil {
			return fmt.Errorf("%s: %w", s.path, err)
		}
		known, purged = readOps(tx), readPurged(tx)
		work = readJobs(tx)
		log = readRecords(tx)
		return tx.Bucket(mounts.bucket()).ForEach(func(_, v []byte) error {
			var r metapb.MountRecord
			unmarshal(v, &r)
			table[r.Path] = mountOf(&r)
			return nil
		})
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bolt = db
	s.active, s.frozen, s.full = newOverlay(), nil, false
	s.feed.replaceState(s.state, stateOf(&record))
	s.state = stateOf(&record)
	s.durable, s.purged = record.Applied, purged
	s.mounts, s.jobs = table, work
	s.ops, s.inherited = known, known.newest()
	s.unfinished, s.log = unfinished{}, log
	s.hashes = nil
	s.usage.dirs, s.usage.unread = nil, nil
	s.watches.replace()
	s.cache.clear()
	return nil
}

// Faults are places where a simulation stands in for a disk that fails or a
// machine that stops. A master sets none.
type Faults struct {
	// Commit is called for each transaction of a flush. It calls commit, which
	// writes and syncs, or does not; an error, commit's or its own, is taken as
	// the disk's.
	Commit func(commit func() error) error
}

// Inject puts f into the way of the store that will be opened with o.
func (o *Options) Inject(f Faults) {
	o.disk.commit = func(tx *bbolt.Tx) error { return f.Commit(tx.Commit) }
}

// Stats are a store's numbers.
type Stats struct {
	Files, Dirs int64 // what is deleted but not yet reaped among them
	Trash       int64 // deleted trees that are not yet reaped
	Mounts      int
	Commands    uint64 // ever applied
	Applied     uint64 // log index of what can be seen
	Durable     uint64 // log index of what is in the database
	Pending     int    // changed records that are not
	// NextContainer is more than that of any id.
	NextContainer int64
	DatabaseBytes int64
}

// Stats returns the numbers as they are now.
func (s *Store) Stats() Stats {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := s.state
	stats := Stats{
		Files: st.files, Dirs: st.dirs, Trash: st.trash, Mounts: len(s.mounts),
		Commands: st.commands, Applied: st.applied, Durable: s.durable,
		Pending: s.active.len(), NextContainer: st.nextContainer,
	}
	if s.frozen != nil {
		stats.Pending += s.frozen.len()
	}
	if !s.closed {
		t := s.treeLocked()
		defer t.close()
		stats.DatabaseBytes = t.transaction().Size()
	}
	return stats
}

// NoteAtRoot sets an extended attribute of /, for a cluster that begins with this state as its backup. It is called while no command is
// applied.
func (s *Store) NoteAtRoot(name string, value []byte) error {
	s.amend(func(t *tree) {
		root := *t.inode(RootID)
		root.Xattr = map[string][]byte{}
		maps.Copy(root.Xattr, t.inode(RootID).Xattr)
		root.Xattr[name] = value
		t.update(&root)
	})
	return s.Checkpoint()
}
