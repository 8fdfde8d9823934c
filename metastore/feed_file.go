package metastore

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"hash/crc32"
	"os"
	"path/filepath"
)

// feedName is the file that holds the feed from Close to the next Open. After a crash there is none, and the feed begins at the last flush.
const feedName = "changes"

// savedFeed is the contents of that file, before its checksum. Directories are numbered from 1, each after its parent.
type savedFeed struct {
	State   [3]uint64 // that it belongs to
	Floor   Position
	Dirs    []savedDirectory
	Changes []savedChange
}

type savedDirectory struct {
	Directory Directory
	Parent    int
}

type savedChange struct {
	Change   Change
	In, From int
}

func (st state) identity() [3]uint64 { return [3]uint64{st.commands, st.sum.low, st.sum.high} }

func (s *Store) feedPath() string { return filepath.Join(filepath.Dir(s.path), feedName) }

// saveFeed is called by Close.
func (s *Store) saveFeed() {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f := &s.mu.feed
	if f.most == 0 {
		return
	}
	saved, numbers := savedFeed{State: s.mu.state.identity(), Floor: f.floor}, map[*Directory]int{}
	var number func(*Directory) int
	number = func(d *Directory) int {
		if d != nil && numbers[d] == 0 {
			flat := savedDirectory{*d, number(d.Parent)}
			flat.Directory.Parent = nil
			saved.Dirs = append(saved.Dirs, flat)
			numbers[d] = len(saved.Dirs)
		}
		return numbers[d]
	}
	for i := range f.changes {
		flat := savedChange{*f.at(i), number(f.at(i).Entry.In), number(f.at(i).From.In)}
		flat.Change.Entry.In, flat.Change.From.In = nil, nil
		saved.Changes = append(saved.Changes, flat)
	}
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(saved)
	if err == nil {
		err = os.WriteFile(s.feedPath(), binary.BigEndian.AppendUint32(b.Bytes(), crc32.ChecksumIEEE(b.Bytes())), 0o600)
	}
	if err != nil {
		s.options.Log.Warn("cannot save the latest changes: watchers cannot resume from before now", "err", err)
	}
}

// loadFeed is called by Open. It ignores a file that is damaged, or belongs to another state.
func (s *Store) loadFeed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := &s.mu.feed
	if f.most == 0 {
		return
	}
	b, _ := os.ReadFile(s.feedPath())
	os.Remove(s.feedPath())
	end := len(b) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return
	}
	var saved savedFeed
	if gob.NewDecoder(bytes.NewReader(b[:end])).Decode(&saved) != nil || saved.State != s.mu.state.identity() {
		return
	}
	dirs := []*Directory{nil}
	for _, d := range saved.Dirs {
		d.Directory.Parent = dirs[d.Parent]
		dirs = append(dirs, &d.Directory)
	}
	f.floor = saved.Floor
	for _, c := range saved.Changes {
		c.Change.Entry.In, c.Change.From.In = dirs[c.In], dirs[c.From]
		f.add(c.Change)
	}
}
