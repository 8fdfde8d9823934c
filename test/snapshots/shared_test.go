package snapshots

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

const shardSize = 1000

func shard(text string) string { return fmt.Sprintf("%*s", shardSize, text) }

// overShards starts a cluster over a versioned bucket with the files d/0 to d/3, and counts how many such files are fetched.
func overShards(t *testing.T, o rolestest.Options) (s *site, b bucket, want files, fetched *atomic.Int64) {
	t.Parallel()
	b, want, fetched = newBucket(t), files{}, new(atomic.Int64)
	b.enableVersioning()
	for name := range strings.SplitSeq("0123", "") {
		want[name] = shard(name)
		b.put("d/"+name, want[name])
	}
	return b.behindProxy(o, func(answer *http.Response) error {
		if answer.Request.Method == http.MethodGet && answer.ContentLength == shardSize && answer.Header.Get("ETag") != "" {
			fetched.Add(1)
		}
		return nil
	}), b, want, fetched
}

func (s *site) awaitCached(p string, percent int) {
	s.t.Helper()
	wait.Until(s.t, fmt.Sprint(percent, "% of ", p, " to be cached"), func() bool {
		i, err := s.fs.Stat(s.t.Context(), p, client.StatOptions{})
		return err == nil && i.Percent == percent
	})
}

func TestAVersionIsFetchedOnce(t *testing.T) {
	s, b, want, fetched := overShards(t, rolestest.Options{})
	var nights []files
	for n := range 3 {
		want["0"] = shard(fmt.Sprint("night ", n))
		b.put("d/0", want["0"])
		s.says(0, fmt.Sprint("snapshot create /m/d v", n))
		s.says(0, fmt.Sprint("fs load --bandwidth 100MB /.snapshots/v", n)) // as a job
		s.awaitCached("/m/d/0", 100)
		s.has("/m/d", want)
		nights = append(nights, maps.Clone(want))
	}
	s.says(0, "fs pin /.snapshots/v1")
	s.says(0, "fs free /.snapshots/v0/1")
	s.says(0, "fs free /m/d/2")
	s.says(0, "snapshot rm v2")
	s.has("/m/d", want)
	s.says(0, "fs rm /m/d/3")
	s.StopMaster(0)
	s.StartMaster(0)
	s.WaitForWorkers(1)
	s.has("/.snapshots/v0", nights[0])
	s.has("/.snapshots/v1", nights[1])
	s.says(0, "snapshot image v1")
	if data, err := s.read(s.imageOf("v1") + "/data"); !strings.Contains(data, "night 1") {
		t.Errorf("the image lacks a file that has been replaced: %v", err)
	}
	if fetched.Load() != 6 {
		t.Errorf("6 versions took %d fetches", fetched.Load())
	}
	s.says(0, "fs distributedCp /.snapshots/v0 /m/copy")
	s.has("/m/copy", nights[0])
	s.says(0, "snapshot rm v1")
	s.says(0, "fs free /.snapshots/v0")
	s.awaitCached("/m/d/1", 0)
}

// What happens to a live file does not reach the snapshot that shares its bytes, nor the other way round.
func TestSharedFilesAreIndependent(t *testing.T) {
	s, b, want, _ := overShards(t, rolestest.Options{Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE}})
	ctx, bob := t.Context(), s.as("bob")
	s.says(0, "fs setfacl -m user:bob:--- /m/d/3")
	s.says(0, "snapshot create /m/d v")
	s.says(0, "fs chmod 700 /m/d")
	s.says(0, "fs mv /m/d/1 /m/d/moved")
	s.says(0, "fs mv /m/d/2 /m/d/replaced")
	s.says(0, "fs flush /m")
	b.put("d/0", shard("other"))
	b.expire("d/1")
	b.put("d/replaced", shard("other"))
	if text, err := s.read("/m/d/moved"); text != want["1"] {
		t.Errorf("a file whose old version has expired: %v", err)
	}
	for i, err := range bob.fs.List(ctx, "/.snapshots/v", client.StatOptions{}) { // which gives no capabilities
		must(t, err)
		f, text := bob.fs.OpenChecked(i), make([]byte, shardSize) // and not by a descriptor, which this process gets under any name
		_, err = f.ReadAt(ctx, text, 0)
		if f.Close(); i.Name == "3" && !errors.Is(err, fs.ErrPermission) || i.Name != "3" && string(text) != want[i.Name] {
			t.Errorf("bob reads %q from %s: %v", strings.Trim(string(text), " \x00"), i.Path, err)
		}
	}
	for what, err := range map[string]error{
		"remove": s.fs.Remove(ctx, "/.snapshots/v/0", client.RemoveOptions{}),
		"rename": s.fs.Replace(ctx, "/.snapshots/v/0", "/.snapshots/v/1"),
		"chmod":  s.fs.SetAttributes(ctx, "/.snapshots/v/0", client.Attributes{Mode: new(uint32(0))}),
		"acl":    s.fs.SetACL(ctx, "/.snapshots/v/3", client.ACLRemoveAll, nil, false),
	} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: %v", what, err)
		}
	}
	s.has("/.snapshots/v", want)
}
