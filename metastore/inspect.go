package metastore

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"

	"goosefs/metastore/metapb"

	"google.golang.org/protobuf/proto"
)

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
