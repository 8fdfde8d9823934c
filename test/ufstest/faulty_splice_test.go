package ufstest_test

import (
	"context"
	"syscall"
	"testing"

	"goosefs/test/mem"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// wholeFiles is a source whose fillers do not splice.
type wholeFiles struct{ *mem.UFS }

func (u wholeFiles) Fill(ctx context.Context, name, upload string) (ufs.Filler, error) {
	w, err := u.UFS.Fill(ctx, name, upload)
	return struct{ ufs.Filler }{w}, err
}

func TestFaultySplicesIfItsInnerDoes(t *testing.T) {
	for want, inner := range map[bool]ufs.UFS{true: mem.New(), false: wholeFiles{mem.New()}} {
		u := ufstest.Faulty(inner)
		upload, err := u.Begin(t.Context(), ufstest.Draft("f", ""))
		if err != nil {
			t.Fatal(err)
		}
		w, err := u.Fill(t.Context(), "f", upload)
		if _, able := w.(ufs.Splicer); able != want || err != nil {
			t.Errorf("%T splices: %t, want %t; %v", inner, able, want, err)
		}
	}
}

func TestFaultySplices(t *testing.T) {
	u := ufstest.Faulty(mem.New(), ufstest.Fault{Op: "write", Name: "full", Err: syscall.ENOSPC}, ufstest.Fault{Op: "splice", Name: "old", Err: syscall.EIO})
	old := ufs.Object{Name: "old"}
	ufstest.WantErrno(t, ufstest.BeginSplicing(t, u, "full", "").Skip(1).Finish(), syscall.ENOSPC)
	ufstest.WantErrno(t, ufstest.BeginSplicing(t, u, "full", "").Splice(old, nil, 0, 0).Finish(), syscall.ENOSPC)
	ufstest.WantErrno(t, ufstest.BeginSplicing(t, u, "new", "").Splice(old, nil, 0, 0).Finish(), syscall.EIO)
}
