package mount

import (
	"reflect"
	"strings"
	"testing"
	"time"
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
