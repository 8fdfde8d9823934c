package mount

import (
	"errors"
	"maps"
	"os/user"
	"slices"
	"strings"
	"testing"

	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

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
