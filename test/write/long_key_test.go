package write

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/costest"
	"goosefs/test/rolestest"
)

// A path that the bucket would never take is refused when it is made. COS takes keys of 850 bytes.
func TestKeyThatIsTooLong(t *testing.T) {
	t.Parallel()
	s := costest.Start(t)
	f, ctx := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client(), t.Context()
	options := map[string]string{
		"fs.cosn.bucket.endpoint_suffix": s.Suffix, "fs.cosn.useHttps": "false", "fs.cosn.userinfo.secretId": s.ID, "fs.cosn.userinfo.secretKey": s.Secret,
	}
	folder := "top/" + strings.Repeat(strings.Repeat("d", 199)+"/", 4)
	s.Put(folder, nil)
	if err := f.Mount(ctx, "/b", "cosn://"+s.Bucket+"/top", client.MountOptions{Options: options}); err != nil {
		t.Fatal(err)
	}
	dir, name := "/b"+folder[len("top"):], strings.Repeat("n", 850-len(folder))
	files, as := draft.New(f, draft.Options{Type: client.CacheThrough}), draft.NewFile{Directory: stat(t, f, dir).ID, Replace: true}
	d, err := files.CreateAs(ctx, dir+name, as)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Publish(ctx, dir+name); err != nil {
		t.Fatal(err)
	}
	if _, there := s.Get(folder + name); !there {
		t.Error("the longest key is not in the bucket")
	}
	_, drafted := files.CreateAs(ctx, dir+name+"x", as)
	_, created := f.Create(ctx, dir+name+"x", client.CreateOptions{Type: client.AsyncThrough})
	for what, err := range map[string]error{
		"draft": drafted, "create": created,
		"mkdir":  f.Mkdir(ctx, dir+"m"+name[1:], client.MkdirOptions{}),
		"rename": f.Rename(ctx, dir+name, dir+name+"x"),
	} {
		if !errors.Is(err, syscall.ENAMETOOLONG) || !strings.Contains(err.Error(), "too long: its key would have 851 bytes") {
			t.Errorf("%s: %v", what, err)
		}
	}
}
