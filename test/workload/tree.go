package workload

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Tree is the files and directories below a directory, by their names.
type Tree map[string]File

// File is a directory, or the first bytes of the stream that a seed gives.
type File struct {
	Dir    bool `json:",omitempty"`
	Seed   uint64
	Length int
}

// Bytes are the file's bytes.
func (f File) Bytes() []byte {
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], f.Seed)
	b := make([]byte, f.Length)
	rand.NewChaCha8(key).Read(b)
	return b
}

// Compare says how a directory differs from the tree: what it lacks, what it has besides, and what reads wrong.
func (t Tree) Compare(dir string) error {
	var wrong []error
	missing := maps.Clone(t)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name := path[len(dir)+1:]
		delete(missing, name)
		switch f, known := t[name]; {
		case d.IsDir() && strings.HasPrefix(d.Name(), ".goosefs-attrs-"): // a mark, in the folder of a bucket
		case !known || f.Dir != d.IsDir():
			info, _ := d.Info()
			wrong = append(wrong, fmt.Errorf("%s is left over: %s", path, describe(info)))
		case !f.Dir:
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, f.Bytes()) {
				wrong = append(wrong, fmt.Errorf("%s reads wrong: %d bytes, of %d; %v", path, len(got), f.Length, err))
			}
		}
		return nil
	})
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		wrong = append(wrong, fmt.Errorf("%s/%s is missing", dir, name))
	}
	return errors.Join(append(wrong[:min(len(wrong), 20)], err)...)
}

func describe(info fs.FileInfo) string {
	if info == nil {
		return "it was there for a moment"
	}
	return fmt.Sprintf("%s, %d bytes, of %s", info.Mode(), info.Size(), info.ModTime().Format("15:04:05.000"))
}
