package ufs_test

import (
	"io"
	"syscall"
	"testing"

	"goosefs/test/mem"
	"goosefs/ufs"
)

// A kind that is no PartTaker keeps parts in hidden files, and they are read to be joined.
func TestPartsInHiddenFiles(t *testing.T) {
	ctx, inner := t.Context(), mem.New()
	u := struct {
		ufs.UFS
		ufs.Changer
	}{inner, inner}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var handles, receipts []string
	for i, text := range []string{"one", "two"} {
		handle := ufs.Part{Number: i + 1, Token: text}.Handle()
		part, err := ufs.FillUpload(ctx, u, "d/f", handle)
		must(err)
		_, err = io.WriteString(part, text)
		must(err)
		receipt, err := part.Finish(ctx)
		must(err)
		handles, receipts = append(handles, handle), append(receipts, receipt)
	}
	draft := ufs.Draft{Name: "d/f", Token: "whole"}
	upload, err := u.Begin(ctx, draft)
	must(err)
	whole, err := ufs.FillUpload(ctx, u, draft.Name, upload)
	must(err)
	for _, receipt := range receipts {
		_, err := ufs.AppendPart(ctx, u, whole, receipt)
		must(err)
	}
	for range 2 {
		must(ufs.CancelUpload(ctx, u, draft, handles[0]))
	}
	for _, receipt := range []string{receipts[0], `{"name":"d/f"}`, ""} {
		if _, err := ufs.AppendPart(ctx, u, whole, receipt); ufs.Errno(err) != syscall.ENOENT {
			t.Errorf("the part %q: %v", receipt, err)
		}
	}
	receipt, err := whole.Finish(ctx)
	must(err)
	info, err := u.Complete(ctx, draft, upload, receipt)
	must(err)
	r, err := u.Open(ctx, draft.Name, info.Version, 0, info.Size)
	must(err)
	defer r.Close()
	if got, err := io.ReadAll(r); string(got) != "onetwo" {
		t.Errorf("the file has %q (%v)", got, err)
	}
}

func TestUploadToAKindThatOnlyReads(t *testing.T) {
	u := struct{ ufs.UFS }{mem.New()}
	if _, err := ufs.FillUpload(t.Context(), u, "f", "upload"); ufs.Errno(err) != syscall.EROFS {
		t.Errorf("filling: %v", err)
	}
	if err := ufs.CancelUpload(t.Context(), u, ufs.Draft{Name: "f"}, "upload"); ufs.Errno(err) != syscall.EROFS {
		t.Errorf("canceling: %v", err)
	}
}
