package raftlog

import (
	"bytes"
	"errors"
	"io"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// verdict is what the bytes behind the last valid record of a segment are.
type verdict int

const (
	clean  verdict = iota // nothing but preallocated zeros
	torn                  // a write that was not finished
	damage                // once synced, and changed since
)

const (
	sectorBytes    = 512 // what a disk writes whole or not at all
	frameBytes     = 8   // the length in front of each record
	maxRecordBytes = 256 << 20
)

// judge decides what the bytes behind the last good record are. end is their offset in the file, err what
// the decoder said of them. The package comment has the rule about batches.
func judge(rest []byte, end int64, err error) (verdict, string) {
	if 0 < len(rest) && len(rest) < frameBytes { // even if they are zeros: etcd cannot read a part of a length
		return torn, ""
	}
	if bytes.Count(rest, []byte{0}) == len(rest) { // up to a whole segment: Count is vectorized
		return clean, ""
	}
	if !unfinished(rest, end) {
		if err == nil || errors.Is(err, io.EOF) {
			return damage, "invalid record"
		}
		return damage, err.Error()
	}
	batches := 0
	for at := align(end+1) - int(end); at+frameBytes <= len(rest); {
		rec, size := wholeRecord(rest[at:])
		if rec == nil {
			at += frameBytes
			continue
		}
		if batches > 0 {
			return damage, "invalid record before synced ones"
		}
		if rec.GetType() != wal.EntryType {
			batches++
		}
		at += size
	}
	return torn, ""
}

// unfinished reports whether rest begins with a record of which a part never reached the disk: the file
// ends in it, or a whole sector of it is still zero. Anything else in it must be consistent.
func unfinished(rest []byte, end int64) bool {
	toSector := func(at int64) int { return int(sectorBytes - (end+at)%sectorBytes) }
	if n := min(toSector(0), len(rest)); allZero(rest[:n]) {
		return true
	}
	length, body := frame(rest)
	if length <= 0 || length > maxRecordBytes || !wellFramed(rest) {
		return false
	}
	if size, head, ok := declared(rest[frameBytes:]); ok && size != length {
		n := toSector(0)
		if frameBytes+head <= n || !allZero(rest[n:min(n+sectorBytes, len(rest))]) {
			return false // the length changed, not the data
		}
	}
	if align(length) > len(body) {
		return true
	}
	for at := 0; at < int(length); {
		n := min(toSector(int64(frameBytes+at)), len(body)-at) // also beyond the record, whose own last bytes may be zeros
		if allZero(body[at : at+n]) {
			return true
		}
		at += n
	}
	return false
}

// frame splits a record's length from what follows it.
func frame(b []byte) (length int64, body []byte) {
	var field uint64
	for i := range frameBytes {
		field |= uint64(b[i]) << (8 * i)
	}
	return int64(field &^ (0xff << 56)), b[frameBytes:]
}

// wellFramed reports whether b begins with a length whose highest byte, which says how many bytes of padding
// follow the record, agrees with the rest; or with the zeros of space that was never written.
func wellFramed(b []byte) bool {
	length, _ := frame(b)
	padding := byte(align(length) - int(length))
	if padding != 0 {
		padding |= 0x80
	}
	return b[frameBytes-1] == padding
}

// align rounds up to what records are aligned to.
func align(n int64) int { return int((n + frameBytes - 1) / frameBytes * frameBytes) }

// declared returns the size of a record according to its own fields (type, checksum, data with its length), and how
// many bytes say so.
func declared(body []byte) (size int64, head int, ok bool) {
	for field := protowire.Number(1); field <= 3; field++ {
		number, kind, n := protowire.ConsumeTag(body[head:])
		if n < 0 || number != field {
			return 0, 0, false
		}
		head += n
		value, n := protowire.ConsumeVarint(body[head:])
		if n < 0 {
			return 0, 0, false
		}
		head += n
		if kind == protowire.BytesType {
			return int64(head) + int64(value), head, true
		}
	}
	return 0, 0, false
}

// wholeRecord returns the record that b begins with and its size with padding, or nil. Its checksum cannot be
// known without what came before, so everything else about it must be right.
func wholeRecord(b []byte) (*walpb.Record, int) {
	length, body := frame(b)
	if length <= 0 || length > int64(len(body)) || !wellFramed(b) {
		return nil, 0
	}
	if size, _, ok := declared(body); !ok || size != length {
		return nil, 0
	}
	var rec walpb.Record
	if !strictly(body[:length], &rec) || rec.Crc == nil {
		return nil, 0
	}
	var m proto.Message
	switch rec.GetType() {
	case wal.EntryType:
		m = &raftpb.Entry{}
	case wal.StateType:
		m = &raftpb.HardState{}
	case wal.SnapshotType:
		m = &walpb.Snapshot{}
	default:
		return nil, 0
	}
	if !strictly(rec.GetData(), m) {
		return nil, 0
	}
	return &rec, frameBytes + align(length)
}

func allZero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }
