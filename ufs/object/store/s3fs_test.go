package store

import (
	"maps"
	"reflect"
	"testing"
	"time"

	"goosefs/ufs"
)

func TestEncode(t *testing.T) {
	a := ufs.Attributes{Mode: 0o755, HasMode: true, ModTime: time.Unix(1580601600, 5), Xattr: map[string][]byte{"a b": []byte("?>?")}}
	want := map[string]string{"Mode": "0100755", "Mtime": "1580601600.000000005", "Xattr": "%7B%22user.a%20b%22%3A%22Pz4%2F%22%7D"}
	if got := (Notation{}).Encode(a, false); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := (Notation{}).Encode(a, true)["Mode"]; got != "16877" {
		t.Errorf("a directory has the mode %s", got)
	}
	if link := (Notation{}).Encode(ufs.Attributes{Link: "x"}, false); !IsLink(link) || IsLink(want) {
		t.Errorf("a link has %q", link)
	}
}

func TestAttributesComeBack(t *testing.T) {
	for _, a := range []ufs.Attributes{
		{HasMode: true},
		{Mode: 0o3777, HasMode: true, ModTime: time.Unix(0, 0)},
		{ModTime: time.Unix(-86400, 999999999)},
		{Xattr: map[string][]byte{"empty": {}, `"+,:%é`: {0, 0xff, '+'}}},
	} {
		if got := DecodeAttributes((Notation{}).Encode(a, false)); got == nil || !reflect.DeepEqual(*got, a) {
			t.Errorf("%+v comes back as %+v", a, got)
		}
	}
}

func TestMetadataOfOtherPrograms(t *testing.T) {
	for _, test := range []struct {
		metadata map[string]string
		want     *ufs.Attributes
	}{
		{nil, nil},
		{map[string]string{"Mode": "448", "Uid": "0"}, &ufs.Attributes{Mode: 0o700, HasMode: true}},
		{map[string]string{"Mode": "train", "Mtime": "2020-02-02", "Xattr": "%"}, nil},
		{map[string]string{"Mode": "755", "Mtime": "1580601600000", "Xattr": `{"security.x":"YQ=="}`}, nil},
		{map[string]string{"Mode": "100750", "Mtime": "1580601600.5"}, &ufs.Attributes{Mode: 0o750, HasMode: true, ModTime: time.Unix(1580601600, 5e8)}},
	} {
		if got := DecodeAttributes(test.metadata); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%q: got %+v, want %+v", test.metadata, got, test.want)
		}
	}
}

func TestNotations(t *testing.T) {
	a := ufs.Attributes{Mode: 0o750, HasMode: true, ModTime: time.Unix(1580601600, 5e8)}
	s3fs, rclone := map[string]string{"Mode": "33256", "Mtime": "1580601600.500000000"}, map[string]string{"Mode": "100750", "Mtime": "2020-02-02T00:00:00.5Z"}
	azure := Notation{RFC3339: true}
	for _, got := range []map[string]string{azure.Encode(a, false), azure.Convert(s3fs), azure.Update(s3fs, a, false)} {
		if got["Mtime"] != rclone["Mtime"] {
			t.Errorf("%v, want the time of %v", got, rclone)
		}
	}
	for _, metadata := range []map[string]string{s3fs, rclone, {"Mode": "0100750", "Mtime": "2020-02-02T01:00:00.500+01:00"}} {
		if got := DecodeAttributes(metadata); !reflect.DeepEqual(got, &a) {
			t.Errorf("%v is read as %+v", metadata, got)
		}
	}
	if got := (Notation{}).Update(map[string]string{"Mode": "100644"}, a, false)["Mode"]; got != "0100750" {
		t.Errorf("a chmod of rclone's object writes %s", got)
	}
}
