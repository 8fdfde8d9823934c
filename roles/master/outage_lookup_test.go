package master_test

import (
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/ufs"
	"goosefs/ufs/ufstest"
)

func TestStatAndListOutlastAnOutage(t *testing.T) {
	t.Parallel()
	src := faulty()
	put(t, src, "dir/file", "hello")
	m := alone(t, func(o *master.Options) { o.OutageWait = time.Hour }, map[string]ufs.UFS{"mem://root": src})
	down := &ufs.Reason{Errno: syscall.EIO, Temporary: true}
	src.SetPlan(ufstest.Fault{Op: "stat", Times: 2, Err: down}, ufstest.Fault{Op: "list", Times: 2, Err: down})
	stat(t, m.FS, "/dir/file")
	wantNames(t, m.FS, "/dir", false, "file")

	src.SetPlan(ufstest.Fault{Err: down}) // what is known is shown without the hour's wait
	_, err := m.Stat(t.Context(), "/dir/file", client.StatOptions{MaxAge: time.Millisecond})
	must(t, err)

	src.SetPlan(ufstest.Fault{Err: &ufs.Reason{Errno: syscall.EACCES, Text: "ExpiredToken", Temporary: true, Source: true}})
	_, err = m.Stat(t.Context(), "/other", client.StatOptions{})
	want(t, err, syscall.EACCES, "ExpiredToken")
}
