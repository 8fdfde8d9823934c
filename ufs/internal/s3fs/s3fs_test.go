package s3fs

import (
	"maps"
	"reflect"
	"testing"
	"time"

	"goosefs/ufs"
)

func TestEncode(t *testing.T) {
	a := ufs.Attributes{Mode: 0o755, HasMode: true, ModTime: time.Unix(1580601600, 5), Xattr: map[string][]byte{"a b": []byte("?>?")}}
	want := map[string]string{"Mode": "33261", "Mtime": "1580601600.000000005", "Xattr": "%7B%22user.a%20b%22%3A%22Pz4%2F%22%7D"}
	if got := Encode(a, false); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Encode(a, true)["Mode"]; got != "16877" {
		t.Errorf("a directory has the mode %s", got)
	}
	if link := Encode(ufs.Attributes{Link: "x"}, false); !IsLink(link) || IsLink(want) {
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
		if got := Decode(Encode(a, false)); got == nil || !reflect.DeepEqual(*got, a) {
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
		{map[string]string{"Mode": "train", "Mtime": "2020-02-02", "Xattr": "%"}, nil},
		{map[string]string{"Mode": "755", "Mtime": "1580601600000", "Xattr": `{"security.x":"YQ=="}`}, nil},
		{map[string]string{"Mode": "100750", "Mtime": "1580601600.5"}, &ufs.Attributes{Mode: 0o750, HasMode: true, ModTime: time.Unix(1580601600, 5e8)}},
	} {
		if got := Decode(test.metadata); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%q: got %+v, want %+v", test.metadata, got, test.want)
		}
	}
}
