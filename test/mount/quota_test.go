package mount

import (
	"errors"
	"os"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// df shows the quota that leaves the least room in a directory, and the cache where there is none. A file that is stored takes none of that.
func TestQuotaInDf(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 64 << 20})
	dir, f := writable(t, c), c.Client()
	err := errors.Join(os.MkdirAll(dir+"/home/small", 0o755), os.Mkdir(dir+"/home/large", 0o755), os.WriteFile(dir+"/home/small/f", make([]byte, 1<<20), 0o644))
	for path, mib := range map[string]int64{"/home": 10, "/home/small": 3, "/home/large": 20} {
		err = errors.Join(err, f.ChangeSettings(t.Context(), path, client.SettingsChange{Quota: new(mib << 20)}))
	}
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]struct{ size, free uint64 }{"/home/small/f": {3, 2}, "/home/large": {10, 9}, "/": {64, 64}} {
		wait.Until(t, "df shows the room in "+path, func() bool {
			var st unix.Statfs_t
			return unix.Statfs(dir+path, &st) == nil && st.Blocks*uint64(st.Bsize)>>20 == want.size && st.Bavail*uint64(st.Bsize)>>20 == want.free
		})
	}
}

// The call that exceeds a quota, or the caches, is refused. What was written before is closed without an error.
func TestGrowthIsRefusedAtTheCall(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 64 << 20})
	dir := writable(t, c)
	err := errors.Join(os.Mkdir(dir+"/q", 0o755), c.Client().ChangeSettings(t.Context(), "/q", client.SettingsChange{Quota: new(int64(1000))}),
		os.WriteFile(dir+"/q/first", make([]byte, 600), 0o644), os.WriteFile(dir+"/q/first", make([]byte, 700), 0o644), os.WriteFile(dir+"/free", nil, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(dir + "/q/second")
	if err != nil {
		t.Fatal(err)
	}
	_, fits := f.Write(make([]byte, 300))
	_, exceeds := f.Write([]byte{1})
	for i, c := range []struct{ got, want error }{
		{fits, nil}, {exceeds, unix.EDQUOT}, {f.Truncate(301), unix.EDQUOT}, {unix.Fallocate(int(f.Fd()), 0, 0, 301), unix.EDQUOT}, {f.Close(), nil},
		{os.Truncate(dir+"/free", 1<<41), unix.EFBIG},
		{os.Remove(dir + "/q/first"), nil}, {os.WriteFile(dir+"/q/third", make([]byte, 700), 0o644), nil},
	} {
		if errnoOf(c.got) != errnoOf(c.want) {
			t.Errorf("call %d: %v, want %v", i, c.got, c.want)
		}
	}
}
