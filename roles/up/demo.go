package up

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"goosefs/internal/retry"

	"golang.org/x/sys/unix"
)

// demonstrate reads the dataset twice through the mount, checks every byte, and says how fast it was and where the bytes
// came from.
func (u *session) demonstrate(ctx context.Context) error {
	limit := u.readLimit()
	if limit == 0 {
		return nil
	}
	for _, m := range u.plan.Dataset {
		if err := u.readTwice(ctx, m.AlluxioPath(), m.MountPoint, limit); err != nil {
			return fmt.Errorf("demonstration: %w", err)
		}
	}
	return nil
}

func (u *session) readLimit() int64 {
	switch {
	case u.o.Read != readDefault:
		return u.o.Read
	case u.sample != nil:
		return sampleSize
	}
	return readOthers
}

func (u *session) readTwice(ctx context.Context, path, source string, limit int64) error {
	root := filepath.Join(u.layout.Mount, path)
	names, rest, err := listFiles(root, limit)
	if err != nil {
		return err
	}
	local, known := u.localSource(source)
	if known {
		theirs, _, err := listFiles(local, limit)
		if err != nil {
			return err
		}
		if err := sameNames(names, theirs); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		u.say("nothing to read in %s%s", short(root), andMore(rest))
		return nil
	}
	u.say("reading %s twice, %d files%s", short(root), len(names), andMore(rest))
	first, err := u.readPass(ctx, "first", root, names)
	if err != nil {
		return err
	}
	second, err := u.readPass(ctx, "second", root, names)
	if err != nil {
		return err
	}
	u.say("ratio         %.1f", first.took.Seconds()/max(second.took.Seconds(), 1e-9))
	if err := first.compare(second, "the second pass"); err != nil {
		return err
	}
	if !known {
		u.say("checksums     sha256 of %d files, equal in both passes", len(names))
		return nil
	}
	original, err := readAll(ctx, local, names, func(int64) {})
	if err != nil {
		return err
	}
	if err := first.compare(original, "the source"); err != nil {
		return err
	}
	u.say("checksums     sha256 of %d files, equal to the source's in both passes", len(names))
	return nil
}

// sameNames names the first file that the mount or its source has alone. Both are sorted.
func sameNames(mount, source []string) error {
	for i := range max(len(mount), len(source)) {
		switch {
		case i == len(mount) || i < len(source) && source[i] < mount[i]:
			return fmt.Errorf("%s: not in the mount", source[i])
		case i == len(source) || mount[i] < source[i]:
			return fmt.Errorf("%s: not in the source", mount[i])
		}
	}
	return nil
}

func andMore(rest int) string {
	if rest == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d more are left out, see --read)", rest)
}

// localSource is the folder that a mount shows, if it is one on this host.
func (u *session) localSource(uri string) (dir string, ok bool) {
	if u.sample != nil {
		return filepath.Join(u.layout.sample(), filepath.FromSlash(sampleRoot)), true
	}
	for _, scheme := range []string{"local://", "file://"} {
		uri = strings.TrimPrefix(uri, scheme)
	}
	if !filepath.IsAbs(uri) {
		return "", false
	}
	info, err := os.Stat(uri)
	return uri, err == nil && info.IsDir()
}

// readPass reads everything once and says how it went.
func (u *session) readPass(ctx context.Context, name, root string, names []string) (pass, error) {
	before := u.sourced(ctx)
	next := time.Now().Add(progressEvery)
	p, err := readAll(ctx, root, names, func(n int64) {
		if now := time.Now(); now.After(next) {
			next = now.Add(progressEvery)
			u.say("              %s so far", formatSize(n))
		}
	})
	if err != nil {
		return p, err
	}
	after := u.settled(ctx, before, p)
	u.say("%-6s pass   %s in %.2fs, %s, %s", name, formatSize(p.bytes), p.took.Seconds(), formatRate(p.bytes, p.took), p.origin(after-before.source))
	return p, nil
}

// traffic is what was served so far.
type traffic struct {
	source int64 // bytes that came from the source
	cache  int64 // bytes that workers had
}

// sourced asks how much has come from the source: the sample's own server, or the workers, who report now and then.
func (u *session) sourced(ctx context.Context) traffic {
	if u.sample != nil {
		return traffic{source: u.sample.sent.Load()}
	}
	var t traffic
	workers, err := u.masters.Workers(ctx)
	if err != nil {
		return t
	}
	for _, w := range workers {
		t.source += w.FromUFS
		t.cache += w.FromCache
	}
	return t
}

// settled waits until the workers have reported what the pass has made them do, for a few reports at most.
func (u *session) settled(ctx context.Context, before traffic, p pass) int64 {
	after := u.sourced(ctx)
	if u.sample != nil {
		return after.source
	}
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end) && ctx.Err() == nil; after = u.sourced(ctx) {
		if after.source-before.source+after.cache-before.cache+max(p.kernel, 0) >= p.bytes {
			break
		}
		retry.Sleep(ctx, 200*time.Millisecond)
	}
	return after.source
}

// origin says where the bytes of a pass came from, when so many were fetched from the source meanwhile.
func (p pass) origin(fetched int64) string {
	kernel := max(p.kernel, 0)
	fetched = min(max(fetched, 0), p.bytes-kernel)
	// Listings and the like are no bytes of files.
	if fetched*1000 < p.bytes {
		fetched = 0
	}
	rest := p.bytes - kernel - fetched
	cache := "the workers' cache"
	if p.kernel < 0 {
		cache = "the workers' cache or the kernel's"
	}
	var parts []string
	for _, part := range []struct {
		bytes int64
		from  string
	}{{fetched, "the source"}, {rest, cache}, {kernel, "the kernel's page cache"}} {
		switch {
		case part.bytes == p.bytes:
			return "all from " + part.from
		case part.bytes > 0:
			parts = append(parts, formatSize(part.bytes)+" from "+part.from)
		}
	}
	return strings.Join(parts, ", ")
}

// firstPath is where the dataset's first source is in the namespace.
func (u *session) firstPath() string {
	if len(u.plan.Dataset) == 0 {
		return "/"
	}
	return u.plan.Dataset[0].AlluxioPath()
}

// explainNoMount takes the place of the demonstration on a host that cannot mount.
func (u *session) explainNoMount() {
	u.say("The cluster runs without a mount, so nothing was read: %v.\n"+
		"While it runs, read by S3 (--proxy), or in this folder by\n"+
		"  %s fs cat PATH\n"+
		"  %[2]s fs copyToLocal %s ./copy", u.noMount, invocation(), u.firstPath())
}

// suggest says how to go on.
func (u *session) suggest() {
	command := invocation()
	dir := short(u.layout.Dir)
	options := ""
	if dir != defaultDir {
		options = " --dir " + dir
	}
	path := u.firstPath()
	pod := u.plan.Pods[0].Name
	if consoles := u.plan.consoles(); len(consoles) > 0 {
		u.say("\nEach master serves the console:\n  %s", strings.Join(consoles, "\n  "))
	}
	u.say("\nIt runs until Ctrl-C. In another terminal, try")
	if u.noMount == nil {
		u.say("  ls -lR %s", short(filepath.Join(u.layout.Mount, path)))
	}
	u.say("  %s fs ls -R %s\n  kill -9 $(cat %s); sleep 2; %[1]s get pod%[4]s", command, path, short(u.layout.pid(pod)), options)
	u.say("In other folders, commands need GOOSEFS_CONF_DIR=%s", u.layout.conf())
	for _, p := range u.plan.of(RoleProxy) {
		u.say("S3 is served on %s:%d. For a key, run\n  GOOSEFS_CONF_DIR=%s %s accesskey issue $USER", p.Address, p.Port, short(u.layout.conf()), command)
	}
}

// invocation is how the user called this program.
func invocation() string {
	path, err := os.Executable()
	if err == nil && strings.Contains(path, "/go-build") {
		return "go run ." // the binary is in a folder that go run removes
	}
	return os.Args[0]
}

// pass is one reading of files through the mount.
type pass struct {
	files  int
	bytes  int64
	took   time.Duration // in open, read and close; computing checksums does not count
	kernel int64         // of bytes, those that the kernel held in its page cache beforehand; -1 if it does not tell
	sums   map[string][sha256.Size]byte
}

// listFiles lists the regular files below root in lexical order, as paths relative to it, up to limit bytes together;
// limit < 0 is all. rest says how many were left out.
func listFiles(root string, limit int64) (names []string, rest int, err error) {
	var total int64
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if total += info.Size(); limit >= 0 && total > limit {
			rest++
			return nil
		}
		name, err := filepath.Rel(root, path)
		names = append(names, name)
		return err
	})
	return names, rest, err
}

// readAll reads the named files below root, one after the other. progress is called now and then with the bytes so far.
func readAll(ctx context.Context, root string, names []string, progress func(bytes int64)) (pass, error) {
	p := pass{sums: make(map[string][sha256.Size]byte, len(names))}
	buf := make([]byte, 1<<20)
	for _, name := range names {
		if err := p.read(ctx, root, name, buf, progress); err != nil {
			return p, err
		}
	}
	return p, nil
}

func (p *pass) read(ctx context.Context, root, name string, buf []byte, progress func(int64)) error {
	begin := time.Now()
	f, err := os.Open(filepath.Join(root, name))
	if err != nil {
		return err
	}
	p.took += time.Since(begin)
	p.addCached(f)
	sum := sha256.New()
	for {
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), f.Close())
		}
		begin = time.Now()
		n, err := f.Read(buf)
		p.took += time.Since(begin)
		p.bytes += int64(n)
		sum.Write(buf[:n])
		progress(p.bytes)
		if err == io.EOF {
			break
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
	}
	begin = time.Now()
	err = f.Close()
	p.took += time.Since(begin)
	p.files++
	p.sums[name] = [sha256.Size]byte(sum.Sum(nil))
	return err
}

// addCached asks the kernel how much of the file is in its page cache (cachestat(2), Linux 6.5).
func (p *pass) addCached(f *os.File) {
	if p.kernel < 0 {
		return
	}
	info, err := f.Stat()
	var stat unix.Cachestat_t
	if err == nil {
		err = unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &stat, 0)
	}
	if err != nil {
		p.kernel = -1
		return
	}
	p.kernel += min(int64(stat.Cache)*int64(os.Getpagesize()), info.Size())
}

// compare returns an error that names the first file whose checksum differs.
func (p pass) compare(with pass, whose string) error {
	for _, name := range sortedKeys(p.sums) {
		other, ok := with.sums[name]
		if !ok {
			return fmt.Errorf("%s: not in %s", name, whose)
		}
		if p.sums[name] != other {
			return fmt.Errorf("%s: sha256 %x, but %x in %s", name, p.sums[name], other, whose)
		}
	}
	if len(p.sums) != len(with.sums) {
		return fmt.Errorf("%d files, but %d in %s", len(p.sums), len(with.sums), whose)
	}
	return nil
}
