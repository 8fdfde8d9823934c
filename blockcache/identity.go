package blockcache

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gofrs/flock"
)

const (
	identityName = "goosefs-worker.json"
	lockName     = "lock"
)

// identity is the file that says whose cache a directory is, and of which
// cluster its file ids are.
type identity struct {
	StoreID int64  `json:"storeId"`
	Cluster string `json:"cluster,omitempty"`
}

// takeLock locks the directory for this process, which leaves its pid there.
func (d *dir) takeLock() error {
	path := filepath.Join(d.path, lockName)
	l := flock.New(path)
	ok, err := l.TryLock()
	if err != nil {
		return err
	}
	if !ok {
		pid, _ := os.ReadFile(path)
		return because(&fs.PathError{Op: "lock", Path: d.path, Err: syscall.EBUSY},
			"the cache directory is in use by process %s", strings.TrimSpace(string(pid)))
	}
	d.lock = l
	if err := os.WriteFile(path, fmt.Appendln(nil, os.Getpid()), 0o600); err != nil {
		return err
	}
	d.marks.lock, err = os.Lstat(path)
	return err
}

// unlockAll gives back the locks and returns the first error.
func unlockAll(dirs []*dir) (first error) {
	for _, d := range dirs {
		if d.lock == nil {
			continue
		}
		if err := d.lock.Unlock(); err != nil && first == nil {
			first = err
		}
	}
	return first
}

// findOwner sets the one store id that the directories have, and returns those that have none.
func (kp *dirKeeper) findOwner() (fresh []*dir, err error) {
	var owner *dir
	err = kp.eachDir(func(d *dir) error {
		text, err := d.readIdentity()
		id := text.StoreID
		d.cluster = text.Cluster
		switch {
		case err != nil:
			return err
		case id == 0:
			fresh = append(fresh, d)
		case owner == nil:
			owner, kp.storeID = d, id
		case id != kp.storeID:
			return because(&fs.PathError{Op: "open cache", Path: d.path, Err: syscall.EINVAL},
				"the directory belongs to worker %d, but %s belongs to worker %d; give each worker its own directories, or empty one of them",
				id, owner.path, kp.storeID)
		}
		return nil
	})
	return fresh, err
}

// identify finds the one store id of all directories, or makes it, and leaves
// it in those that are new.
func (kp *dirKeeper) identify() error {
	fresh, err := kp.findOwner()
	if err != nil {
		return err
	}
	if kp.storeID == 0 {
		kp.storeID = newStoreID()
	}
	for _, d := range kp.dirs {
		d.storeID = kp.storeID
	}
	for _, d := range fresh {
		if err := d.writeIdentity(identity{StoreID: kp.storeID}); err != nil {
			switch judge(err) {
			case faultDevice:
				kp.table.failDir(d, err)
			default:
				return err
			}
		}
	}
	return nil
}

// newStoreID is random and positive.
func newStoreID() int64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return int64(binary.LittleEndian.Uint64(b[:])>>1) | 1
}

// readIdentity returns none for a directory that was never used.
func (d *dir) readIdentity() (id identity, err error) {
	path := filepath.Join(d.path, identityName)
	text, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		if _, err := os.Lstat(filepath.Join(d.path, "blocks")); err == nil {
			return id, because(&fs.PathError{Op: "open cache", Path: path, Err: syscall.ENOENT},
				"the directory has cached blocks but does not name their worker; move %s to another place to start empty",
				filepath.Join(d.path, "blocks"))
		}
		return id, nil
	}
	if err != nil {
		return id, err
	}
	if err := json.Unmarshal(text, &id); err != nil || id.StoreID <= 0 {
		return id, because(&fs.PathError{Op: "open cache", Path: path, Err: syscall.EINVAL},
			"the file does not hold a worker's identity; move the contents of %s to another place to start empty", d.path)
	}
	return id, nil
}

// writeIdentity leaves the id for good: it is there whole, or not at all, and
// before the first block is.
func (d *dir) writeIdentity(id identity) error {
	text, err := json.Marshal(id)
	if err != nil {
		return err
	}
	path := filepath.Join(d.path, identityName)
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	if err == nil {
		err = f.Sync()
	}
	if err2 := f.Close(); err == nil {
		err = err2
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return err
	}
	folder, err := os.Open(d.path)
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.Sync()
}

// Cluster returns the cluster that the cached ids belong to. It is empty if there is none yet, or if the directories disagree.
func (c *Cache) Cluster() (cluster string) {
	c.keeper.cluster.Lock()
	defer c.keeper.cluster.Unlock()
	for _, d := range c.dirs {
		switch {
		case d.isFailed() || d.cluster == "":
		case cluster != "" && cluster != d.cluster:
			return ""
		default:
			cluster = d.cluster
		}
	}
	return cluster
}

// SetCluster says which cluster's masters the file ids come from; call it before
// anything is acquired. An id means nothing in another cluster, nor after the
// masters were formatted: what directories hold from before is dropped, and
// handles from before find nothing and keep nothing. dropped is how many bytes
// that was. Kept files on disks are set aside until their cluster is named again.
func (c *Cache) SetCluster(cluster string) (dropped int64, err error) {
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed {
		return 0, nil
	}
	c.keeper.cluster.Lock()
	defer c.keeper.cluster.Unlock()
	other := map[*dir]bool{}
	for _, d := range c.dirs {
		if !d.isFailed() && d.cluster != cluster {
			other[d] = true
		}
	}
	if len(other) == 0 {
		return 0, nil
	}
	for d := range other {
		d.packer.restartPack(d.cluster) // first: then no file is dormant, or becomes so
		dropped += d.packer.takeLoss().bytes
	}
	aside := map[*dir]int64{}
	for _, e := range c.table.entries() {
		b := e.body()
		switch {
		case b != nil && !other[b.dir]:
		case b != nil && b.kept.Load() && b.dir.cluster != "" && c.onDisk(b.dir):
			if err := b.setAside(); err != nil {
				return dropped, err
			}
			c.table.expel(e)
			aside[b.dir] += e.info.Length
		default:
			dropped += c.table.expel(e)
		}
	}
	for d, bytes := range aside {
		c.log.Warn("set aside data of another cluster that no under file system has; remove the folder if that cluster does not come back",
			"path", d.asidePath(), "bytes", bytes)
		if err := syncUpwards(d.asidePath()); err != nil {
			return dropped, err
		}
	}
	for d := range other {
		d.packer.restartPack(cluster)
		if d.isFailed() { // it keeps its old cluster, and will be asked again
			continue
		}
		if err := d.writeIdentity(identity{d.storeID, cluster}); err != nil {
			if judge(err) != faultDevice {
				return dropped, err
			}
			c.table.failDir(d, err)
			continue
		}
		d.cluster = cluster
		if err := c.loader.takeBack(d); err != nil {
			c.log.Error("cannot take back all data that was set aside; restart the worker to try again", "path", d.asidePath(), "err", err)
		}
	}
	if dropped > 0 {
		c.log.Info("dropped the cached data of another cluster", "bytes", dropped, "cluster", cluster)
	}
	return dropped, nil
}
