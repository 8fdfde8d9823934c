package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"slices"

	"goosefs/fuse/salvage"
	"goosefs/internal/client"
	"goosefs/internal/wire/history"

	"google.golang.org/protobuf/proto"
)

var (
	errDamagedRecord = errors.New("the queue's journal is damaged: the changes at that place are lost, and earlier ones were applied; check the disk")
	errDamagedHeader = errors.New("the header of the queue's journal is damaged; check the disk")
)

// readJournal returns the changes in the journal of a queue, without those that were canceled, and without a torn tail.
//
// Promised changes that cannot be read become one entry with their last sequence, and all changes behind a damaged header are marked too.
// That is no loss yet: the masters may have them.
func readJournal(text []byte, id uint64) (name history.Name, changes []*entry) {
	name, promised, marked, intact := readHeader(text[:min(len(text), headerBytes)], id)
	records := salvage.Scan(text[min(len(text), headerBytes):], decodeRecord)
	if !marked {
		for r := range records {
			if r.acknowledged {
				promised = max(promised, r.change.GetSequence())
			}
		}
	}
	missing := func(last uint64) *entry {
		return &entry{Change: &Change{Sequence: last}, acknowledged: true, damage: errDamagedRecord}
	}
	var last uint64
	var end int
	alone := map[uint64]bool{} // the gaps of one record
	for r, at := range records {
		sequence := r.change.GetSequence()
		if follows := at.From == end && (last == 0 || sequence == last+1); !follows {
			if last >= promised {
				break
			}
			if sequence <= last || sequence > promised { // from before a rewind, or in a torn tail
				continue
			}
			if sequence > last+1 {
				changes, alone[sequence-1] = append(changes, missing(sequence-1)), sequence == last+2
			}
		}
		if last, end = sequence, at.To; r.cancels != 0 {
			changes = slices.DeleteFunc(changes, func(e *entry) bool { return e.GetSequence() == r.cancels && (e.damage == nil || alone[r.cancels]) })
		}
		if r.change.GetKind() != 0 {
			changes = append(changes, &entry{Change: r.change, acknowledged: r.acknowledged})
		}
	}
	if last < promised {
		changes = append(changes, missing(promised))
	}
	if !intact {
		if last == 0 && len(changes) == 0 { // nothing says what it had
			changes = append(changes, missing(math.MaxUint64))
		}
		for _, e := range changes {
			e.damage = errDamagedHeader
		}
	}
	return name, changes
}

// readHeader returns nothing of a header that is not intact.
func readHeader(b []byte, id uint64) (name history.Name, promised uint64, marked, intact bool) {
	const nameAt = len(magic) + 8 + 2
	if len(b) < nameAt || !bytes.HasPrefix(b, binary.BigEndian.AppendUint64([]byte(magic), id)) {
		return "", 0, false, false
	}
	end := nameAt + int(binary.BigEndian.Uint16(b[nameAt-2:]))
	if end == nameAt || end > min(len(b), markAt) || len(b) > end && len(b) < markAt+salvage.MarkSize {
		return "", 0, false, false
	}
	if promised, marked, intact = salvage.ReadMark(b[:end], b[min(len(b), markAt):min(len(b), markAt+salvage.MarkSize)]); intact {
		name = history.Name(b[nameAt:end])
	}
	return name, promised, marked, intact
}

// mostChange is more than any change takes. It keeps the search for the next record cheap.
const mostChange = 4 * client.MaxContent

// decodeRecord returns the record at the beginning of some bytes, and its size. That is 0 if there is none.
func decodeRecord(b []byte) (r record, size int) {
	if len(b) < recordHead {
		return r, 0
	}
	length := binary.BigEndian.Uint32(b[4:])
	if size = recordHead + int(length); length == 0 || length > mostChange || size > len(b) || b[8] != 0 || b[recordHead-1] > 1 ||
		crc32.ChecksumIEEE(b[4:size]) != binary.BigEndian.Uint32(b) {
		return r, 0
	}
	r = record{&Change{}, binary.BigEndian.Uint64(b[8:]), b[recordHead-1] != 0}
	if proto.Unmarshal(b[recordHead:size], r.change) != nil || r.change.GetSequence() == 0 {
		return r, 0
	}
	return r, size
}
