package fuse

import (
	"os"
	"testing"

	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// Another host's bytes arrive while an append is on its way, so it lands behind the end that the kernel knows. A later stat cannot be relied
// on to correct that length: the kernel drops attributes that cross a notification.
func TestAppendBehindUnknownBytes(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, m := mounted(t, FromClient(c.Client()), Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	log, err := os.OpenFile(dir+"/log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	const unknown, record = "of another host\n", "of this host\n"
	for _, n := range m.openDrafts() {
		if _, err := n.draft().Append([]byte(unknown), 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := log.WriteString(record); err != nil {
		t.Fatal(err)
	}
	var kernel unix.Statx_t
	err = unix.Statx(int(log.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &kernel)
	if want := uint64(len(unknown + record)); err != nil || kernel.Size != want {
		t.Errorf("the kernel's length is %d, want %d; %v", kernel.Size, want, err)
	}
	wantContent(t, dir+"/log", unknown+record)
}
