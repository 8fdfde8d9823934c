package mount

import (
	"errors"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

func TestParse(t *testing.T) {
	got, err := Parse("s3://b/p", "/m", []string{
		`ro,_netdev,nofail,x-systemd.automount,user=ann,size=2G,cache=/a\,b,refresh=never,,uid=5`,
		"rw,refresh=10s,aws.secretKey=a=b,goosefs.underfs.s3.region=x,goosefs.logs.level=debug",
	}, []string{"-Da=b"}, false)
	want := Request{
		Source: "s3://b/p", Point: "/m", Cache: "/a,b", Size: 2 << 30, Refresh: 10 * time.Second, Writable: true, Fuse: []string{"ro", "uid=5", "rw"},
		Options: map[string]string{"aws.secretKey": "a=b", "goosefs.underfs.s3.region": "x"}, Properties: []string{"-Da=b", "-Dgoosefs.logs.level=debug"},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
	if got, err := Parse("s3://b", "/m", []string{"wr"}, nil, true); err != nil || got.Writable || got.Refresh != time.Minute {
		t.Errorf("sloppy, with defaults: %+v, %v", got, err)
	}
}

func TestParseRefuses(t *testing.T) {
	for _, c := range []struct{ source, options, says string }{
		{"", "", "must not be empty"},
		{"s3://b", "snapshot=v3,rw", "a snapshot cannot be written"},
		{"s3://b", "snapshot=../v3", "the name of a snapshot"},
		{"s3://b", "wr", "option wr: there is no such option"},
		{"s3://b", "size=100", "too small"},
		{"s3://b", "size=much", "invalid size"},
		{"s3://b", "refresh=60", "no time span"},
		{"s3://b", "refresh=-1s", "no time span"},
		{"s3://b", "uid=ann", "option uid: not a number"},
		{"s3://b", "remount,rw", "cannot be changed"},
		{"s3://b", "no_open,direct_io", "cannot be combined"},
		{"goosefs:///", "size=1G", "a cluster has its own setting"},
	} {
		if _, err := Parse(c.source, "/m", []string{c.options}, nil, false); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s -o %s: %v, want %q", c.source, c.options, err, c.says)
		}
	}
}

func TestHelperArguments(t *testing.T) {
	for line, want := range map[string]string{
		"mount.goosefs s3://b /m -snv -o rw,size=1G -t goosefs": "mount --sloppy -o rw,size=1G -- s3://b /m",
		"mount.goosefs s3://b /m -f":                            "mount --fake -- s3://b /m",
		"umount.fuse.goosefs-fuse /m -n -l -f -t fuse.x":        "umount --lazy --force -- /m",
		"mount.goosefs s3://b /m -N 7":                          "mount.goosefs: -N is not supported; see goosefs mount --help",
	} {
		words := strings.Fields(line)
		args, err := HelperArguments(words[0], words[1:])
		if err != nil {
			args = []string{err.Error()}
		}
		if got := strings.Join(args, " "); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestTemporaryFolders(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink("/proc/sys", link))
	t.Setenv("TMPDIR", "/proc/fs/")
	t.Setenv("SLURM_TMPDIR", link)
	for dir, want := range map[string]bool{
		"/tmp/home/.cache/goosefs": true, "/proc/fs/none/goosefs": true, "/proc/sys/none": true, "/proc/fs-other/goosefs": false,
		"/dev/shm/none/goosefs": host.InMemory("/dev/shm"),
	} {
		if got := isTemporary(dir); got != want {
			t.Errorf("%s is temporary: %v, want %v", dir, got, want)
		}
	}
	if r, err := (Request{Source: "s3://b", Point: "/none", Cache: "/tmp/named"}).Absolute(); err != nil || r.Temporary {
		t.Errorf("a folder that the user has named counts as temporary: %v", err)
	}
}

// Each short option has to become one that its source reads.
func TestShortOptionsAreKnownToTheirSources(t *testing.T) {
	values := map[string]string{"endpoint": "=https://store.example", "region": "=north", "profile": "=work"}
	for name, bySource := range ufs.ShortOptions() {
		for kind, full := range bySource {
			r, err := Parse(kind+"://bucket-125/dir", "/m", []string{name + values[name]}, nil, false)
			must(t, err)
			unused, err := scheme.Check(r.Source, r.Options)
			if r.Options[full] == "" || len(unused) > 0 || err != nil {
				t.Errorf("%s of %s: %v; unused: %v, %v", name, kind, r.Options, unused, err)
			}
		}
	}
}

func TestShortOptions(t *testing.T) {
	r, err := Parse("COS://b", "/m", []string{"endpoint=http://cos.example"}, nil, false)
	if want := map[string]string{"fs.cosn.bucket.endpoint_suffix": "cos.example", "fs.cosn.useHttps": "false"}; err != nil || !maps.Equal(r.Options, want) {
		t.Errorf("got %v, %v; want %v", r.Options, err, want)
	}
	for _, c := range []struct{ source, option, says string }{
		{"/data", "region=north", "option region: this kind of source has no such setting"},
		{"s3://b", "endpoint", "needs a value"},
		{"s3://b", "no_sign_request=false", "takes no value"},
		{"s3://b", "write_through=false", "takes no value"},
	} {
		if _, err := Parse(c.source, "/m", []string{c.option}, nil, false); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s -o %s: %v, want %q", c.source, c.option, err, c.says)
		}
	}
}

func TestWriteThroughAllowsWritesUnlessReadOnly(t *testing.T) {
	for options, writable := range map[string]bool{"write_through": true, "ro,write_through": false, "write_through,ro": false} {
		r, err := Parse("s3://b", "/m", []string{options}, nil, false)
		if err != nil || r.Writable != writable || !slices.Contains(r.Properties, "-Dgoosefs.user.file.writetype.default=CACHE_THROUGH") {
			t.Errorf("%s: %+v, %v", options, r, err)
		}
	}
}

func TestAbsoluteExpandsHome(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	me, err := user.Current()
	must(t, err)
	r, err := Request{Source: "~", Point: "/none/~", Cache: "~/fast", Options: map[string]string{"keys.file": "~" + me.Username + "/keys"}}.Absolute()
	if err != nil || r.Source != home || r.Point != "/none/~" || r.Cache != home+"/fast" || r.Options["keys.file"] != me.HomeDir+"/keys" {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := (Request{Source: "s3://b", Point: "/none", Cache: "~no-such-user/fast"}).Absolute(); err == nil || !strings.Contains(err.Error(), "write ./~no-such-user") {
		t.Errorf("an unknown user: %v", err)
	}
	_, err = Request{Source: "bucket/prefix", Point: "/none", Cache: home}.Absolute()
	if !errors.As(err, new(*NoFolderError)) || !strings.Contains(err.Error(), "s3://bucket/prefix") {
		t.Errorf("a bucket without its scheme: %v", err)
	}
}
