package pagecache

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// scanPages is how many pages are compared at once.
const scanPages = 1 << 14

// FindFailed returns the error of a page that somebody has tried to read from the first size bytes of a file, and that the disk still does
// not give. pages is how many cached pages it has examined.
//
// A failed read leaves its pages in the page cache without contents: cachestat counts them, and mincore does not. The same holds while a read
// is under way, so such pages are read to tell. Nothing else is read. It finds nothing before Linux 6.5, or once the pages are evicted.
func FindFailed(file *os.File, size int64) (pages int64, err error) {
	page := int64(os.Getpagesize())
	var empty []int64
	_ = control(file, func(fd int) error { // what cannot be examined counts as readable
		for off := int64(0); off < size; off += scanPages * page {
			n := min(size-off, scanPages*page)
			cached := cachedPages(fd, off, n)
			if pages += int64(cached); cached == 0 {
				continue
			}
			states, err := pageStates(fd, off, int(n))
			if err != nil {
				return err
			}
			empty = appendEmpty(empty, fd, off, states, cached)
		}
		return nil
	})
	for _, off := range empty {
		if _, err := file.ReadAt(make([]byte, 1), off); errors.Is(err, unix.EIO) {
			return pages, err
		}
	}
	return pages, nil
}

// appendEmpty bisects a range for the offsets of the pages that are cached but not resident.
func appendEmpty(empty []int64, fd int, off int64, states []byte, cached int) []int64 {
	if cached <= countResident(states) {
		return empty
	}
	if len(states) == 1 {
		return append(empty, off)
	}
	for _, half := range [][]byte{states[:len(states)/2], states[len(states)/2:]} {
		n := int64(len(half) * os.Getpagesize())
		empty, off = appendEmpty(empty, fd, off, half, cachedPages(fd, off, n)), off+n
	}
	return empty
}

func cachedPages(fd int, off, n int64) int {
	var stat unix.Cachestat_t
	_ = unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0) // or none
	return int(stat.Cache)
}

// Holds reports whether a range can be read without the disk. Unlike for [Reader.Lacks], a page whose read has failed does not count.
func Holds(file *os.File, off int64, n int) bool {
	var states []byte
	err := control(file, func(fd int) (err error) {
		states, err = pageStates(fd, off, n)
		return err
	})
	return err == nil && countResident(states) == len(states)
}
