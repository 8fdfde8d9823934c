package released_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"goosefs/internal/client"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// hasSnapshots reports whether the state has snapshots, shares of the cache, a time to live, and attributes in its buckets.
func (r *release) hasSnapshots() bool {
	_, err := os.Stat(filepath.Join(r.dir, "settings.txt"))
	return err == nil
}

// compareSettings compares snapshots, shares and the time to live with settings.txt.
func (r *release) compareSettings() {
	r.t.Helper()
	times, expiring, acl := "created", "/ttl/team/ann/old", ""
	switch {
	case r.hasToken():
		times, expiring, acl = "created instant", "/bkt/w/log", r.entriesOfBob()
	case r.hasQuorum():
		times, expiring, acl = "created instant", "/ttl/team/bob/old", r.entriesOfBob()
	}
	got := r.fields(r.run("snapshot", "ls", "--json"), "name id path "+times+" complete files bytes unversioned")
	if !r.hasToken() { // which has only one snapshot
		got += r.run("snapshot", "diff", "v1", "v2")
	}
	for line := range strings.Lines(r.run("ns", "cacheRestrictList")) {
		words := strings.Fields(line)
		got += strings.Join(words[:min(4, len(words))], " ") + "\n"
	}
	got += r.fields(r.run("fs", "stat", "--json", expiring), "path owner ttlMs") + acl
	if want := strings.NewReplacer("=True", "=true", "=None", "=").Replace(r.read("settings.txt")); got != want {
		r.t.Errorf("the settings are\n%s\nnot\n%s", got, want)
	}
}

// fields returns some fields of each line of JSON, as name=value.
func (r *release) fields(lines, names string) (text string) {
	r.t.Helper()
	for line := range strings.Lines(lines) {
		var object map[string]json.RawMessage
		if err := json.Unmarshal([]byte(line), &object); err != nil {
			r.t.Fatal(err)
		}
		var pairs []string
		for name := range strings.FieldsSeq(names) {
			pairs = append(pairs, name+"="+strings.Trim(string(object[name]), `"`))
		}
		text += strings.Join(pairs, " ") + "\n"
	}
	return text
}

// compareAttributes compares modes, times, links and extended attributes below root with attributes.txt.
func (r *release) compareAttributes(root string) {
	r.t.Helper()
	var got strings.Builder
	for _, name := range []string{"tools/run", "tools/private", "w/first"} {
		info, err := os.Lstat(filepath.Join(root, name))
		if err != nil {
			r.t.Fatal(err)
		}
		kind := map[os.FileMode]string{0: "regular file", os.ModeDir: "directory"}[info.Mode().Type()]
		fmt.Fprintf(&got, "%s %s %o %d.%09d\n", name, kind, info.Mode().Perm(), info.ModTime().Unix(), info.ModTime().Nanosecond())
	}
	for _, name := range []string{"tools/link", "w/link"} {
		target, _ := os.Readlink(filepath.Join(root, name))
		fmt.Fprintf(&got, "'%s' -> '%s' symbolic link\n", name, target)
	}
	for _, name := range []string{"tools/run", "w/first"} {
		colour := make([]byte, 64)
		n, _ := unix.Getxattr(filepath.Join(root, name), "user.colour", colour)
		fmt.Fprintf(&got, "b'%s'\n", colour[:max(n, 0)])
	}
	if want := r.read("attributes.txt"); got.String() != want {
		r.t.Errorf("the attributes in %s are\n%s\nnot\n%s", root, &got, want)
	}
}

// checkEviction loads new files. They must evict the file that the release used first before the one that it used last. Then it loads
// more than the cache holds.
func (p pending) checkEviction() {
	p.t.Helper()
	files := 0
	load := func(size int) {
		files++
		name := fmt.Sprintf("/plain/new-%d", files)
		if err := os.WriteFile(filepath.Join(p.home, "store", name), bytes.Repeat([]byte{1}, size), 0o644); err != nil {
			p.t.Fatal(err)
		}
		p.run("fs", "load", "-Dgoosefs.user.file.metadata.sync.interval=0", name)
	}
	// The worker's folder shows an eviction at once, and the master only after a report.
	cached := func(path string) bool {
		info, err := p.fs.Stat(p.t.Context(), path, client.StatOptions{})
		if err != nil {
			p.t.Fatal(err)
		}
		found, _ := filepath.Glob(filepath.Join(p.home, "worker/cache/blocks/*", fmt.Sprint(info.ID)))
		return len(found) > 0
	}
	first, last := "/plain/order/4", "/plain/order/2"
	if p.hasQuorum() { // 4 was read again, which only the worker's catalog records
		first, last = "/plain/order/1", "/plain/order/4"
	}
	for cached(first) && files < 32 {
		load(1 << 20)
	}
	if files == 0 || cached(first) || !cached(last) {
		p.t.Errorf("after %d new files, the oldest file is cached: %t, and the newest: %t", files, cached(first), cached(last))
	}
	for range 5 {
		load(8 << 20)
	}
}

// compareSnapshots reads the snapshots through the cluster's mount, and what the buckets hold through mounts without any state.
func (p pending) compareSnapshots(cluster string) {
	p.t.Helper()
	list, _ := p.mountSource("list", "s3://ver/train", "--snapshot", "v1")
	if err := errors.Join(
		compareTree(filepath.Join(cluster, ".snapshots/pinned"), p.sums("pinned.txt")),
		compareTree(filepath.Join(cluster, ".snapshots/v1"), p.sums("v1.txt")),
		compareTree(list, p.sums("v1.txt")),
	); err != nil {
		p.t.Error(err)
	}
	fresh, _ := p.mountSource("fresh", "s3://bkt/", "-o", "xattr")
	p.compareAttributes(fresh)
}

// checkExpiry starts masters that enforce the time to live. That has the rights of ann, who set it: bob's file must stay.
func (r *release) checkExpiry() {
	r.t.Helper()
	r.startMasters([]int{1, 2, 3}, "-Dgoosefs.master.ttl.checker.interval=100ms")
	stored := func(user string) bool {
		_, err := os.Stat(filepath.Join(r.home, "store/ttl/team", user, "old"))
		return err == nil
	}
	wait.NoError(r.t, "a master leads", func() error { return r.command("fs", "masterInfo").Run() })
	wait.Until(r.t, "ann's file has expired", func() bool { return !stored("ann") })
	r.run("fs", "flush")
	if r.run("fs", "test", "-e", "/ttl/team/bob/old"); !stored("bob") {
		r.t.Error("ann's time to live has deleted bob's file")
	}
}
