package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/test/need"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// refusal checks that err names the path and the reason, and keeps an errno.
func refusal(t *testing.T, err error, errno syscall.Errno, path string, words ...string) {
	t.Helper()
	var named *fs.PathError
	if !errors.As(err, &named) || !strings.HasPrefix(named.Path, path) || !errors.Is(err, errno) {
		t.Fatalf("got %v, want an error of %s with %v", err, path, errno)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%q does not say %q", err, word)
		}
	}
}

// journalOf returns the closed journal of a single member that holds the commands, and how to open it.
func journalOf(t *testing.T, cmds []string) (path string, cfg func() Config) {
	c := newCluster(t, 1, nil)
	for _, cmd := range cmds {
		c.propose(c.leader(), cmd)
	}
	c.kill(1)
	return filepath.Join(c.dir, "1", "journal", journalName(genesisIndex)), func() Config { return c.config(1) }
}

func TestForeignFolders(t *testing.T) {
	path, config := journalOf(t, []string{"x"})
	dir := filepath.Dir(path)
	cfg := config()
	cfg.ClusterID = 8
	_, err := Open(cfg)
	refusal(t, err, syscall.EINVAL, dir, "cluster 7", "cluster 8")
	cfg = config()
	cfg.ID = 2
	_, err = Open(cfg)
	refusal(t, err, syscall.EINVAL, dir, "member 1", "member 2")
	if err := os.Rename(path, filepath.Join(dir, "log-of-mine")); err != nil {
		t.Fatal(err)
	}
	_, err = Open(config())
	refusal(t, err, syscall.EINVAL, filepath.Join(dir, "log-of-mine"))
}

func TestLockedFolder(t *testing.T) {
	c := newCluster(t, 1, nil)
	defer c.close()
	_, err := Open(c.config(1))
	refusal(t, err, syscall.EBUSY, filepath.Join(c.dir, "1"), fmt.Sprintf("process %d uses it", os.Getpid()))
}

func TestBadConfigurations(t *testing.T) {
	c := newCluster(t, 0, nil)
	c.members = []Member{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}}
	for name, change := range map[string]func(*Config){
		"no id":            func(cfg *Config) { cfg.ID = 0 },
		"no folder":        func(cfg *Config) { cfg.Dir = "" },
		"no state machine": func(cfg *Config) { cfg.StateMachine = nil },
		"no transport":     func(cfg *Config) { cfg.Transport = nil },
		"election":         func(cfg *Config) { cfg.ElectionTicks, cfg.HeartbeatTicks = 3, 3 },
		"command":          func(cfg *Config) { cfg.MaxCommandBytes = 1 << 30 },
		"not a member":     func(cfg *Config) { cfg.ID = 3 },
		"twice":            func(cfg *Config) { cfg.Members = []Member{{ID: 1}, {ID: 1}} },
		"member 0":         func(cfg *Config) { cfg.Members = []Member{{ID: 1}, {ID: 0}} },
		"joins and founds": func(cfg *Config) { cfg.Join = true },
		"no members":       func(cfg *Config) { cfg.Members = nil },
	} {
		cfg := c.config(1)
		change(&cfg)
		if _, err := Open(cfg); !errors.Is(err, syscall.EINVAL) {
			t.Errorf("%s: %v", name, err)
		}
	}
	cfg := c.config(1)
	cfg.Dir = filepath.Join(c.lists[1].path, "below", "a", "file")
	if err := os.WriteFile(c.lists[1].path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(cfg); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("a folder that cannot be made: %v", err)
	}
}

// One of journal and state machine was lost or replaced by an old copy.
func TestJournalAndStateDoNotFit(t *testing.T) {
	path, config := journalOf(t, numbered("c", 10))
	cfg := config()
	state := cfg.StateMachine.(*list)
	state.mu.durable = 50
	_, err := Open(cfg)
	refusal(t, err, syscall.EIO, path, "ends at entry", "50")
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	_, err = Open(cfg)
	refusal(t, err, syscall.ENOENT, filepath.Dir(path), "missing", "50")

	c := newCluster(t, 1, often)
	for _, cmd := range numbered("c", 100) {
		c.propose(c.leader(), cmd)
	}
	c.close()
	if err := os.Remove(c.lists[1].path); err != nil {
		t.Fatal(err)
	}
	_, err = Open(c.config(1))
	refusal(t, err, syscall.EIO, c.dir, "begins behind entry", "only 0")
}

// A write that was cut off at any byte is repaired; everything before it is there.
func TestTornTail(t *testing.T) {
	cmds := numbered("command-", 12)
	path, config := journalOf(t, cmds)
	segment := filepath.Join(path, "0000000000000000-0000000000000000.wal")
	whole, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	end := len(bytes.TrimRight(whole, "\x00"))
	for cut := end - 1; cut > end-600; cut-- {
		if err := os.WriteFile(segment, whole[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		forgetSynced(t, path)
		s, err := surveyJournal(path, false)
		if err != nil {
			t.Fatalf("cut at %d of %d: %v", cut, end, err)
		}
		if cut%40 != 0 {
			continue
		}
		var lines bytes.Buffer
		cfg := config()
		cfg.Log = testLines(&lines)
		l, err := Open(cfg)
		if err != nil {
			t.Fatalf("cut at %d of %d: %v", cut, end, err)
		}
		if err := l.ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		got := cfg.StateMachine.(*list).commands()
		if want := int(s.last().Index) - genesisIndex - 1; want > len(cmds) || !slices.Equal(got, cmds[:want]) {
			t.Fatalf("cut at %d of %d: %q", cut, end, got)
		}
		if _, err := l.Propose(t.Context(), []byte("more")); err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if s.torn > 0 && !strings.Contains(lines.String(), fmt.Sprintf("offset=%d", s.end.at)) {
			t.Errorf("the cut is not reported: %s", &lines)
		}
		if s, err := surveyJournal(path, false); err != nil || s.torn > 0 {
			t.Fatalf("after the repair: %v %v", s, err)
		}
	}
}

// Whatever single bit changes in a journal, Open either refuses it by name or finds everything.
func TestEveryBitFlip(t *testing.T) {
	need.Long(t, "uses much processor time")
	cmds := numbered("command-", 6)
	path, _ := journalOf(t, cmds)
	segment := filepath.Join(path, "0000000000000000-0000000000000000.wal")
	whole, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	good, err := surveyJournal(path, false)
	if err != nil {
		t.Fatal(err)
	}
	end := len(bytes.TrimRight(whole, "\x00"))
	refused := 0
	for bit := range end * 8 {
		changed := slices.Clone(whole)
		changed[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(segment, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := surveyJournal(path, false)
		if err != nil {
			refusal(t, err, syscall.EIO, segment, "damaged at byte")
			refused++
			continue
		}
		if s.torn > 0 || s.last() != good.last() || !proto.Equal(s.mark, good.mark) || s.state.GetTerm() != good.state.GetTerm() {
			t.Errorf("bit %d of byte %d (of %d): neither refused nor harmless: %+v", bit%8, bit/8, end, s)
		}
	}
	if refused < end*6 {
		t.Errorf("only %d of %d flips were refused", refused, end*8)
	}
}

func TestDamagedMiddleIsRefused(t *testing.T) {
	path, config := journalOf(t, numbered(strings.Repeat("x", 3000), 60))
	segments, err := filepath.Glob(filepath.Join(path, "*.wal"))
	if err != nil || len(segments) < 3 {
		t.Fatalf("the story needs several segments: %v %v", segments, err)
	}
	for _, damage := range map[string]func(segment []byte){
		"changed byte": func(b []byte) { b[len(b)/2] ^= 0x40 },
		"zero sector":  func(b []byte) { clear(b[len(b)/2&^511 : len(b)/2&^511+512]) },
		"zero half":    func(b []byte) { clear(b[len(b)/2:]) },
		"all zero":     func(b []byte) { clear(b) },
	} {
		for _, segment := range segments[:2] {
			whole, err := os.ReadFile(segment)
			if err != nil {
				t.Fatal(err)
			}
			changed := slices.Clone(whole)
			damage(changed)
			if err := os.WriteFile(segment, changed, 0o600); err != nil {
				t.Fatal(err)
			}
			_, err = Open(config())
			refusal(t, err, syscall.EIO, path, "damaged at byte")
			if err := os.WriteFile(segment, whole, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	aside := segments[1] + ".aside"
	if err := os.Rename(segments[1], aside); err != nil {
		t.Fatal(err)
	}
	_, err = Open(config())
	refusal(t, err, syscall.EIO, path)
	if err := os.Rename(aside, segments[1]); err != nil {
		t.Fatal(err)
	}
	l, err := Open(config())
	if err != nil {
		t.Fatalf("unchanged again: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// A gap of zeros was never written if nothing synced later lies behind it, and is damage otherwise.
func TestGapAtTheEnd(t *testing.T) {
	j := newJournal(t)
	path := j.path
	segment := filepath.Join(path, "0000000000000000-0000000000000000.wal")
	var ends []int
	index := uint64(1)
	for range 3 { // batches of three entries, 2 KiB each
		var entries []*raftpb.Entry
		for range 3 {
			index++
			data := make([]byte, 2048)
			for i := range data {
				data[i] = byte(rand.N(255) + 1)
			}
			entries = append(entries, &raftpb.Entry{Term: new(uint64(1)), Index: new(index), Data: data})
		}
		if err := j.save(stateOf(1, index), entries); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(segment)
		if err != nil {
			t.Fatal(err)
		}
		ends = append(ends, len(bytes.TrimRight(b, "\x00")))
	}
	if err := j.release(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	forgetSynced(t, path)
	for at := ends[0]/512*512 + 512; at+512 <= ends[2]; at += 512 {
		changed := slices.Clone(whole)
		clear(changed[at : at+512])
		if err := os.WriteFile(segment, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := surveyJournal(path, false)
		switch {
		case at+512 <= ends[1]-64: // in the second batch, and not where its last record ends
			refusal(t, err, syscall.EIO, segment, "before synced ones")
		case at >= ends[1]: // in the last one
			if err != nil || s.torn == 0 || s.last().Index >= index || s.last().Index < index-3 {
				t.Errorf("gap at %d: %+v %v", at, s, err)
			}
		}
	}
}

func TestUnknownRecordsAreRefused(t *testing.T) {
	for name, rec := range map[string]*walpb.Record{
		"type":               {Type: new(int64(9))},
		"not an entry":       {Type: new(wal.EntryType), Data: []byte{0xff}},
		"entry without term": {Type: new(wal.EntryType), Data: encode(&raftpb.Entry{Index: new(uint64(6))})},
		"membership":         {Type: new(wal.EntryType), Data: encode(&raftpb.Entry{Index: new(uint64(6)), Term: new(uint64(3)), Type: raftpb.EntryConfChangeV2.Enum()})},
		"missing entries":    {Type: new(wal.EntryType), Data: encode(&raftpb.Entry{Index: new(uint64(7)), Term: new(uint64(3))})},
		"committed entry":    {Type: new(wal.EntryType), Data: encode(&raftpb.Entry{Index: new(uint64(2)), Term: new(uint64(3))})},
		"earlier term":       {Type: new(wal.StateType), Data: encode(&raftpb.HardState{Term: new(uint64(2))})},
		"not a mark":         {Type: new(wal.SnapshotType), Data: []byte{0xff}},
		"other head":         {Type: new(wal.MetadataType), Data: []byte("{}")},
	} {
		s := &survey{state: &raftpb.HardState{Term: new(uint64(3))}, mark: markAt(1, 2), entries: entriesOf(3, 3, 5, nil), header: []byte("ours")}
		if text := s.record(rec); text == "" {
			t.Errorf("%s: taken", name)
		}
	}
}

// The head of a record may lie in two sectors of which only the first reached the disk: what it says of its length is
// then a part of the truth, not damage.
func TestTornInTheHead(t *testing.T) {
	data := encode(&raftpb.Entry{Term: new(uint64(1)), Index: new(uint64(3)), Data: bytes.Repeat([]byte{7}, 3000)})
	for bits := range 32 { // the checksum is of any length
		body, err := proto.Marshal(&walpb.Record{Type: new(wal.EntryType), Crc: new(uint32(1) << bits), Data: data})
		if err != nil {
			t.Fatal(err)
		}
		padding := align(int64(len(body))) - len(body)
		frame := uint64(len(body))
		if padding > 0 {
			frame |= uint64(0x80|padding) << 56
		}
		record := append(append(binary.LittleEndian.AppendUint64(nil, frame), body...), make([]byte, padding)...)
		for left := frameBytes; left < sectorBytes; left += frameBytes {
			end := int64(sectorBytes - left)
			rest := make([]byte, 8<<10)
			copy(rest, record[:left])
			if got, text := judge(rest, end, io.ErrUnexpectedEOF); got != torn {
				t.Errorf("a checksum of %d bits, %d bytes written: %v %s", bits+1, left, got, text)
			}
		}
	}
}

func TestSalvage(t *testing.T) {
	cmds := numbered(strings.Repeat("x", 600)+"command-", 10)
	for name, c := range map[string]struct {
		damage func(b []byte, at int)
		in     string // the command
		kept   int
		says   string
	}{
		"a bit that the state machine has":    {func(b []byte, at int) { b[at] ^= 1 }, "command-2", 10, "no change that is lost"},
		"a sector that the state machine has": {func(b []byte, at int) { clear(b[at&^511:][:512]) }, "command-1", 10, "no change that is lost"},
		"a bit behind it":                     {func(b []byte, at int) { b[at] ^= 1 }, "command-7", 7, "first=10 last=12"},
		"the end":                             {func(b []byte, at int) { clear(b[at:]) }, "command-7", 7, "first=10 last=12"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newCluster(t, 1, nil)
				defer cluster.close()
				for i, cmd := range cmds {
					if cluster.propose(cluster.leader(), cmd); i == 4 {
						must(t, cluster.lists[1].Checkpoint())
					}
				}
				cluster.kill(1)
				cfg := cluster.config(1)
				segment := filepath.Join(journalName(genesisIndex), firstSegment)
				b, err := os.ReadFile(filepath.Join(cfg.Dir, segment))
				must(t, err)
				c.damage(b, bytes.Index(b, []byte(c.in)))
				must(t, os.WriteFile(filepath.Join(cfg.Dir, segment), b, 0o600))
				f := forced(100)
				refusal(t, Force(cfg, f), syscall.EIO, cfg.Dir, "damaged at byte")

				var lines bytes.Buffer
				f.Salvage, cfg.Log = true, testLines(&lines)
				must(t, Force(cfg, f))
				if !strings.Contains(lines.String(), c.says) {
					t.Errorf("the log does not say %q: %s", c.says, &lines)
				}
				if kept, err := os.ReadFile(filepath.Join(cfg.Dir, "damaged-100", segment)); err != nil || !bytes.Equal(kept, b) {
					t.Errorf("the damaged segment is not kept: %v", err)
				}
				cluster.openForced(1)
				cluster.propose(cluster.leader(), "more")
				cluster.converged(append(slices.Clone(cmds[:c.kept]), "more")...)
			})
		})
	}
}

func TestSalvageNeedsAMemberThatIsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		defer c.close()
		c.add(guest(2))
		f := forced(100)
		f.Salvage = true
		for _, id := range []uint64{1, 2} {
			c.kill(id)
			refusal(t, Force(c.config(id), f), syscall.EINVAL, c.dir, "not alone", wayOut)
		}
	})
}

func TestReadWhole(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "segment")
	for _, want := range []string{"", "x", strings.Repeat("journal", 10_000)} {
		if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		err := readWhole(path, func(_ *os.File, got []byte) error {
			if string(got) != want {
				t.Errorf("read %d bytes, want %d", len(got), len(want))
			}
			return syscall.EBADMSG
		})
		if err != syscall.EBADMSG {
			t.Errorf("%d bytes: %v", len(want), err)
		}
	}
	if err := readWhole(dir, func(*os.File, []byte) error { return nil }); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("a folder: %v", err)
	}
}

// The oldest segment that is left may begin with a mark that is older than its entries: those between were in a
// segment that is deleted since. That is no gap.
func TestSegmentThatBeginsWithAnOldMark(t *testing.T) {
	const segment = 64 << 10
	j := newJournal(t)
	must(t, j.save(stateOf(1, 20), entriesOf(1, 2, 20, make([]byte, segment/16)))) // fills the first segment: the next begins
	must(t, j.mark(stateOf(1, 20), markAt(1, 10)))
	must(t, j.save(stateOf(1, 30), entriesOf(1, 21, 30, make([]byte, 8))))
	must(t, j.mark(stateOf(1, 30), markAt(1, 25)))
	must(t, j.drop(25))
	must(t, j.release())
	s, err := surveyJournal(j.path, false)
	if err != nil || s.mark.GetIndex() != 25 || len(s.entries) != 5 {
		t.Fatalf("%d entries behind the mark at %d, %v", len(s.entries), s.mark.GetIndex(), err)
	}
	again, err := openJournal(j.log, s, hooks{})
	must(t, err)
	must(t, again.release())
}
