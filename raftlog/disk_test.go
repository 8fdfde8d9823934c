package raftlog

import (
	"errors"
	"io/fs"
	"reflect"
	"testing"
	"testing/fstest"
)

// atOneMoment reads the folder of a running member until it finds the same twice. A single pass could pair an old journal with a newer
// state, which no crash leaves.
func atOneMoment(disk fs.FS) (fstest.MapFS, error) {
	var before fstest.MapFS
	for {
		now, err := readFolder(disk)
		switch {
		case errors.Is(err, fs.ErrNotExist) && len(now) > 0: // a preallocated segment or a temporary file has vanished
			now = nil
		case err != nil, reflect.DeepEqual(now, before):
			return now, err
		}
		before = now
	}
}

func readFolder(disk fs.FS) (fstest.MapFS, error) {
	files := fstest.MapFS{}
	return files, fs.WalkDir(disk, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		files[name] = &fstest.MapFile{Mode: d.Type()}
		if !d.IsDir() {
			files[name].Data, err = fs.ReadFile(disk, name)
		}
		return err
	})
}

// overtaking is a disk whose member writes both of its files just before the second one is read.
type overtaking struct{ fstest.MapFS }

func (o overtaking) ReadFile(name string) ([]byte, error) {
	if name == "list" {
		o.MapFS["journal"].Data, o.MapFS["list"].Data = []byte("new"), []byte("new")
	}
	return o.MapFS.ReadFile(name)
}

func TestFrozenDiskIsOfOneMoment(t *testing.T) {
	got, err := atOneMoment(overtaking{fstest.MapFS{"journal": {}, "list": {}}})
	if err != nil {
		t.Fatal(err)
	}
	if journal, list := string(got["journal"].Data), string(got["list"].Data); journal != list {
		t.Errorf("the journal is %q, the state %q", journal, list)
	}
}
