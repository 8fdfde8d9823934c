package write

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// What keeps a file out of the under file system is told to whoever asks, and once it is mended the file is persisted when
// that is asked for again.
func TestStuckPersistence(t *testing.T) {
	t.Parallel()
	for what, test := range map[string]struct {
		path     string
		data     string
		obstacle func(root string) error
		away     func(root string) error
		errno    syscall.Errno
		says     []string
	}{
		"the name is taken": {
			"/V/k1", "ours",
			func(root string) error { return os.WriteFile(root+"/V/k1", []byte("theirs"), 0o644) },
			func(root string) error { return os.Remove(root + "/V/k1") },
			syscall.EEXIST, []string{"another program has written /V/k1", "goosefs fs resolve /V/k1"},
		},
		"the name of an empty file is taken": {
			"/V/k2", "",
			func(root string) error { return os.WriteFile(root+"/V/k2", []byte("theirs"), 0o644) },
			func(root string) error { return os.Remove(root + "/V/k2") },
			syscall.EEXIST, []string{"another program has written /V/k2"},
		},
		"the folder is a file": {
			"/V/sub/k3", "ours",
			func(root string) error { return os.WriteFile(root+"/V/sub", nil, 0o644) },
			func(root string) error { return os.Remove(root + "/V/sub") },
			syscall.ENOTDIR, []string{"/V/sub"},
		},
	} {
		t.Run(what, func(t *testing.T) {
			c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
			f := c.Client()
			put(t, f, test.path, []byte(test.data), client.CreateOptions{Recursive: true, Type: client.MustCache})
			if err := os.MkdirAll(c.Root+"/V", 0o755); err != nil {
				t.Fatal(err)
			}
			if err := test.obstacle(c.Root); err != nil {
				t.Fatal(err)
			}
			if err := f.Persist(t.Context(), test.path); err != nil {
				t.Fatal(err)
			}
			var tries *clusterpb.PersistenceTries
			wait.Until(t, "a try fails", func() bool {
				var err error
				tries, err = f.PersistTries(t.Context(), test.path)
				return err == nil && tries.Failed > 0
			})
			for _, says := range test.says {
				if !tries.Stuck || syscall.Errno(tries.Errno) != test.errno || !strings.Contains(tries.Reason, says) || strings.Contains(tries.Reason, ".goosefs-") {
					t.Errorf("it failed of %+v, want %v and %q", tries, test.errno, says)
				}
			}
			if err := test.away(c.Root); err != nil {
				t.Fatal(err)
			}
			if err := f.Persist(t.Context(), test.path); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "it is persisted", func() bool { return stat(t, f, test.path).Persistence == "PERSISTED" })
			inFolder(t, c, test.path, []byte(test.data))
		})
	}
	f := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client()
	_, err := f.PersistTries(t.Context(), "/none")
	wants(t, err, syscall.ENOENT, "/none")
}
