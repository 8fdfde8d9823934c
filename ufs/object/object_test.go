package object

import (
	"context"
	"io"
	"syscall"
	"testing"

	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// bareBucket returns the bucket of a stand-in that has the object d/f.
func bareBucket(t *testing.T) *bucket {
	t.Helper()
	there := standin.New(standin.Store("amazon"))
	there.Put("d/f", []byte("text"), "X-Amz-Tagging", "a=b")
	return mountStandIn(t, there, "amazon").bucket
}

func TestBucketAloneReadsAVersion(t *testing.T) {
	b := bareBucket(t)
	o, err := b.head(t.Context(), "stat", "d/f")
	if err != nil {
		t.Fatal(err)
	}
	r, err := b.Open(t.Context(), "d/f", b.pinOf(o).version(), 1, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); string(got) != "ex" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestListerAloneFindsADirectory(t *testing.T) {
	b := bareBucket(t)
	if info, err := (&lister{bucket: b}).Stat(t.Context(), "d"); !info.Dir || err != nil {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestDescriberAloneReadsTags(t *testing.T) {
	b := bareBucket(t)
	if tags, err := (&describer{bucket: b}).Tags(t.Context(), "d/f"); tags["a"] != "b" || err != nil {
		t.Errorf("%v, %v", tags, err)
	}
}

func TestConditionsSpareAnotherProgramsObject(t *testing.T) {
	b := bareBucket(t)
	cs := &conditions{bucket: b, lister: &lister{bucket: b}}
	theirs := func(context.Context, store.Object) (bool, error) { return false, nil }
	if _, err := cs.apply(t.Context(), change{op: "put", name: "d/f", ours: theirs}); ufs.Errno(err) != syscall.EEXIST {
		t.Errorf("a write over an unknown version: %v", err)
	}
}
