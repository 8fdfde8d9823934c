package snapshots

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"
)

func packed(lines ...string) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(strings.Join(lines, "\n")))
	w.Close()
	return b.Bytes()
}

func TestReadList(t *testing.T) {
	const (
		head = `{"goosefsSnapshot":1,"id":"abc","files":1,"bytes":3}`
		root = `{"path":"","dir":true}`
		file = `{"path":"a","size":3,"version":"e3:x"}`
	)
	good := packed(head, root, file)
	if of, items, err := readList(bytes.NewReader(good), true); err != nil || of.ID != "abc" || len(items) != 2 || items[1].Version != "e3:x" {
		t.Errorf("%+v, %+v, %v", of, items, err)
	}
	for says, list := range map[string][]byte{
		"invalid header":             []byte("this is no gzip"),
		"unexpected EOF":             good[:len(good)-4],
		"has format 2":               packed(`{"goosefsSnapshot":2}`),
		"is no id":                   packed(`{"goosefsSnapshot":1,"id":"../x"}`),
		"its first line says 1 of 3": packed(head, root),
		"has no valid path":          packed(head, root, `{"path":"../a"}`),
		"repeats a path":             packed(head, root, file, file),
		"comes before its directory": packed(head, root, file, `{"path":"a/b"}`),
		"line 2":                     packed(head, file),
		"no file, directory or link": packed(head, root, `{"path":"a","size":-1}`),
		"has no version":             packed(head, root, `{"path":"a","size":3}`),
	} {
		if _, _, err := readList(bytes.NewReader(list), true); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}
