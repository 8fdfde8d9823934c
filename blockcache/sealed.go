package blockcache

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// Most files of many trees are small: they have one chunk, which is put at once. Such a file has no index, which would double
// the work. Its name has a seal instead: the checksum of its bytes, below a mark of all else that an index says, and of the
// file's length. A file that does not fit its seal is one whose writing a crash ended, and is removed. So do versions that know
// no seals with all of them: to them, the suffix says that a file is still being written.

// makeSeal binds a checksum to the store, the file and the kind of copy. It is never 0.
func makeSeal(storeID int64, info FileInfo, crc uint32, near bool) uint64 {
	var b [37]byte
	for i, n := range []int64{storeID, info.ID, info.Length, info.BlockSize} {
		binary.LittleEndian.PutUint64(b[8*i:], uint64(n))
	}
	binary.LittleEndian.PutUint32(b[32:], crc)
	if near {
		b[36] = 'n'
	}
	return uint64(max(1, checksum(b[:])))<<32 | uint64(crc)
}

// sealedPath is where a sealed file lies.
func (d *dir) sealedPath(info FileInfo, seal uint64) string {
	return fmt.Sprintf("%s.%d.%016x%s", d.dataPath(info.ID), info.BlockSize, seal, newSuffix)
}

// parseSealed reads the name of a sealed file. The length is not in it.
func parseSealed(name string) (info FileInfo, seal uint64, ok bool) {
	parts := strings.Split(strings.TrimSuffix(name, newSuffix), ".")
	if len(parts) != 3 || len(parts[2]) != 16 {
		return info, 0, false
	}
	var errs [3]error
	info.ID, errs[0] = strconv.ParseInt(parts[0], 10, 64)
	info.BlockSize, errs[1] = strconv.ParseInt(parts[1], 10, 64)
	seal, errs[2] = strconv.ParseUint(parts[2], 16, 64)
	return info, seal, errs == [3]error{}
}

// createSealed creates a sealed file with its content. If it fails, nothing is left.
func (c *Cache) createSealed(e *entry, d *dir, content []byte, near bool) (*body, diskFile, error) {
	b := newBody(e, d)
	b.fill(makeSeal(c.storeID, e.info, checksum(content), near), near)
	data, err := c.open.createNew(b.dataPath())
	if err != nil {
		return nil, nil, err
	}
	if _, err = data.WriteAt(content, 0); err != nil {
		_ = data.Close()
		_ = b.unlink()
		return nil, nil, err
	}
	b.trustLocked(0, b.slotLocked(0))
	if s, err := data.stat(); err == nil {
		b.written = s.changed
	}
	return b, data, nil
}

// loadSealed reads back a sealed file. It returns no body for another one.
func (ld *loader) loadSealed(d *dir, path string, name fs.DirEntry) (loaded, error) {
	info, seal, ok := parseSealed(name.Name())
	if !ok || path != d.sealedPath(info, seal) { // another folder, or another spelling
		return loaded{}, nil
	}
	stat, err := name.Info()
	if err != nil {
		return loaded{}, err
	}
	info.Length = stat.Size()
	crc := uint32(seal)
	near := seal == makeSeal(ld.storeID, info, crc, true)
	if !near && seal != makeSeal(ld.storeID, info, crc, false) || info.validate() != nil || info.chunks() != 1 {
		return loaded{}, nil
	}
	b := newBody(&entry{info: info}, d)
	b.fill(seal, near)
	b.charge = nameSpace + max(allocated(info, 0), diskBytes(stat))
	return loaded{b, stat.ModTime()}, nil
}

// fill notes that a new body is sealed. Nobody else knows it yet.
func (b *body) fill(seal uint64, near bool) {
	info := b.entry.info
	b.seal = seal
	record := makeRecord(info.ID, 0, uint32(seal))
	if near {
		record = makeNearRecord(info.ID, 0, uint32(seal))
	}
	b.setSlotLocked(0, record)
	k := &block{body: b, bytes: info.Length}
	k.near.Store(near)
	k.charge.Store(allocated(info, 0))
	b.blocks.Set(0, k)
}

// dataPath is where the body's data lies.
func (b *body) dataPath() string {
	if b.packed != nil {
		return b.dir.packPath()
	}
	if b.seal != 0 {
		return b.dir.sealedPath(b.entry.info, b.seal)
	}
	return b.dir.dataPath(b.entry.info.ID)
}

// hasNames says whether the body's names are on disk.
func (b *body) hasNames() bool {
	if b.packed != nil {
		return b.inOpenPack()
	}
	return exists(b.dataPath()) && (b.seal != 0 || exists(b.dir.indexPath(b.entry.info.ID)))
}

// unlink removes the body's names. A record in a pack has none, and goes when the body is retired.
func (b *body) unlink() error {
	if b.packed != nil {
		return nil
	}
	if b.seal == 0 {
		return removeBoth(b.dir.indexPath(b.entry.info.ID), b.dataPath())
	}
	if err := os.Remove(b.dataPath()); !os.IsNotExist(err) {
		return err
	}
	return nil
}
