package object

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

const (
	otherETag     = "00000000000000000000000000000000"
	comparesFirst = "goosefs compares first, so what another program writes to the same name within that round trip is lost"
	oneWriter     = "let only one cluster or program write each file"
)

func (t *trial) conditionalPut() ufs.Finding {
	return t.conditions(func(name string, c store.Condition) error {
		_, err := t.putIf(name, "new", store.Properties{}, c)
		return err
	})
}

func (t *trial) conditionalCopy() ufs.Finding {
	t.put("source", "new")
	return t.conditions(func(name string, c store.Condition) error {
		_, err := t.copy(store.Ref{Key: t.dir + "source"}, name, c)
		return err
	})
}

func (t *trial) conditionalUpload() ufs.Finding {
	return t.conditions(func(name string, c store.Condition) error {
		upload := t.begin(name)
		_, err := t.commit(upload, []store.Part{t.putPart(upload, 1, []byte("new"))}, c)
		return err
	})
}

// conditions judges a request that writes "new" to a name, under each condition that the mount sends: where it holds, and where it does not.
func (t *trial) conditions(send func(name string, c store.Condition) error) ufs.Finding {
	var faults []string
	for _, test := range []struct {
		name, text string
		sent       bool
	}{{"free", "that the name is free", t.Absent}, {"same", "that the object is unchanged", t.ETags}} {
		if !test.sent {
			faults = append(faults, "has no condition "+test.text)
			continue
		}
		unmet, met, target := store.Condition{Absent: true}, store.Condition{Absent: true}, "other"
		if old := t.put(test.name, "old"); test.name == "same" {
			unmet, met, target = store.Condition{ETag: otherETag}, store.Condition{ETag: old.ETag}, test.name
		}
		switch refusal := send(test.name, unmet); {
		case refusal != nil && t.get(test.name) != "old":
			return failed("it refuses a write, and makes it all the same", "another program's file can be lost", "mount it read-only")
		case refusal == nil:
			faults = append(faults, "ignores the condition "+test.text)
		case ufs.Errno(refusal) == syscall.EOPNOTSUPP:
			faults = append(faults, "does not take the condition "+test.text)
		case ufs.Errno(refusal) != syscall.ESTALE:
			t.must(refusal)
		default:
			if err := send(target, met); ufs.Errno(err) == syscall.ESTALE {
				faults = append(faults, fmt.Sprintf("fails the condition %s, although it holds", test.text))
			} else if t.must(err); test.name == "free" && t.AbsentLapses {
				faults = append(faults, "honors the condition "+test.text+" only without versioning")
			}
		}
	}
	if len(faults) > 0 {
		return warning("it "+strings.Join(faults, ", and "), comparesFirst, oneWriter)
	}
	return passed("")
}

func (t *trial) conditionalDelete() ufs.Finding {
	if !t.ETags {
		return warning("it has no condition for a removal", comparesFirst, oneWriter)
	}
	remove := func(etag string) error {
		return t.try(func(ctx context.Context) error {
			return t.Store.RemoveMany(ctx, []store.Ref{{Key: t.dir + "f", ETag: etag}})[0]
		})
	}
	etag := t.put("f", "old").ETag
	switch refusal := remove(otherETag); {
	case t.head("f").Key == "":
		return warning("it ignores the ETag of a removal", comparesFirst, oneWriter)
	case ufs.Errno(refusal) != syscall.ESTALE:
		return warning("it does not take the ETag of a removal", comparesFirst, oneWriter)
	}
	if err := remove(etag); err != nil || t.head("f").Key != "" {
		return failed("it does not remove an object that has the given ETag", "removed files stay in the bucket", "mount it read-only")
	}
	return passed("")
}

func (t *trial) batchDelete() ufs.Finding {
	if t.SingleRemovals {
		return warning("each key takes a request", "removing many files is slower", "")
	}
	t.put("a", "")
	t.put("b &<", "")
	err := t.try(func(ctx context.Context) error {
		return t.Store.RemoveMany(ctx, []store.Ref{{Key: t.dir + "a"}, {Key: t.dir + "b &<"}, {Key: t.dir + "missing"}})[0]
	})
	if ufs.Errno(err) == syscall.EACCES {
		t.must(err)
	}
	if t.head("a").Key+t.head("b &<").Key != "" {
		return failed("it does not remove several keys in one request", "removed and renamed files stay in the bucket", "for Google use gs://; else mount it read-only")
	}
	return passed("")
}
