package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

const firstSegment = "0000000000000000-0000000000000000.wal"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func stateOf(term, commit uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: &term, Vote: new(uint64(1)), Commit: &commit}
}

func markAt(term, index uint64) *walpb.Snapshot {
	return &walpb.Snapshot{Index: &index, Term: &term, ConfState: &raftpb.ConfState{Voters: []uint64{1}}}
}

// entriesOf returns entries with the same command.
func entriesOf(term, first, last uint64, command []byte) (entries []*raftpb.Entry) {
	for index := first; index <= last; index++ {
		entries = append(entries, &raftpb.Entry{Term: new(term), Index: new(index), Data: newWaiting().add(entryVersion, command).entry})
	}
	return entries
}

// newJournal opens the empty journal of member 1 in a folder of its own.
func newJournal(t testing.TB) *journal {
	path := filepath.Join(t.TempDir(), journalName(genesisIndex))
	h := header{Cluster: 7, Member: 1, Members: []Member{guest(1)}}
	must(t, createJournal(zap.NewNop(), path, h.encode(), stateOf(1, 1), markAt(1, 1)))
	s, err := surveyJournal(path, false)
	must(t, err)
	j, err := openJournal(zap.NewNop(), s, hooks{})
	must(t, err)
	return j
}

// forgetSynced leaves a journal as a power failure may.
func forgetSynced(t testing.TB, journal string) {
	must(t, os.RemoveAll(filepath.Join(journal, syncedName)))
}

func commandsIn(dir string) (commands []string, err error) {
	err = ReadJournal(dir, func(e JournalEntry) error {
		commands = append(commands, string(e.Command))
		return nil
	})
	return commands, err
}

// Entries 3 to 9 were replaced by fewer, the last of which is the mark. No reader may find the rest of them.
func TestReplacedEntriesStayReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		dead      int // bytes of each
		replacing []*raftpb.Entry
		want      []string
	}{
		"by commands":             {8, entriesOf(2, 3, 4, []byte("new")), []string{"old", "new", "new"}},
		"by a new leader's entry": {8, []*raftpb.Entry{{Term: new(uint64(2)), Index: new(uint64(3))}}, []string{"old"}},
		"in a later segment":      {12 << 10, entriesOf(2, 3, 4, []byte("new")), []string{"old", "new", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			j, end := newJournal(t), endOf(nil, c.replacing)
			must(t, j.save(stateOf(1, 1), entriesOf(1, 2, 2, []byte("old"))))
			must(t, j.save(stateOf(1, 2), entriesOf(1, 3, 9, bytes.Repeat([]byte("d"), c.dead))))
			must(t, j.save(stateOf(2, 2), c.replacing))
			must(t, j.mark(stateOf(2, end.Index), markAt(2, end.Index)))
			must(t, j.release())
			if got, err := End(j.dir); got != end || err != nil {
				t.Errorf("End: %v, %v", got, err)
			}
			if got, err := commandsIn(j.dir); !slices.Equal(got, c.want) || err != nil {
				t.Errorf("ReadJournal: %.10q, %v", got, err)
			}
			state := openList(t, filepath.Join(t.TempDir(), "list"))
			state.mu.index, state.mu.durable = end.Index, end.Index
			cfg := Config{ClusterID: 7, ID: 1, Dir: j.dir, StateMachine: state}
			r, err := recoverJournal(cfg.withDefaults(), zap.NewNop())
			must(t, err)
			must(t, r.journal.release())
			if len(r.entries) > 0 {
				t.Errorf("a start finds %d entries behind the mark", len(r.entries))
			}
			must(t, Force(cfg, forced(1)))
			if got := state.commands(); len(got) > 0 {
				t.Errorf("Force applies %.10q", got)
			}
		})
	}
}

// Random histories of appends, replacements, marks and restarts read back as the log that they leave.
func TestJournalAgainstAModel(t *testing.T) {
	for seed := range uint64(10) {
		dice, j := rand.New(rand.NewPCG(seed, 0)), newJournal(t)
		term, mark := uint64(1), markAt(1, 1)
		var log []*raftpb.Entry // behind the mark
		for step := range 40 {
			switch kept := dice.IntN(len(log) + 1); {
			case dice.IntN(3) == 0 && kept > 0:
				mark, log = markAt(log[kept-1].GetTerm(), log[kept-1].GetIndex()), log[kept:]
				must(t, j.mark(stateOf(term, mark.GetIndex()), mark))
				must(t, j.drop(mark.GetIndex()))
			case dice.IntN(2) == 0:
				term, log = term+1, log[:kept]
				fallthrough
			default:
				next := endOf(mark, log).Index + 1
				batch := entriesOf(term, next, next+dice.Uint64N(12), make([]byte, dice.IntN(4000)))
				log = append(log, batch...)
				must(t, j.save(stateOf(term, mark.GetIndex()), batch))
			}
			s, err := surveyJournal(j.path, false)
			if err != nil || !proto.Equal(s.mark, mark) || !sameEntries(s.entries, log) {
				t.Fatalf("seed %d, step %d: the log ends at %v, want %v: %v", seed, step, s.last(), endOf(mark, log), err)
			}
			if dice.IntN(8) == 0 {
				must(t, j.reopen(mark))
			}
		}
		must(t, j.release())
	}
}

func sameEntries(a, b []*raftpb.Entry) bool {
	return slices.EqualFunc(a, b, func(a, b *raftpb.Entry) bool { return proto.Equal(a, b) })
}

// Damage to the last synced batch is refused however much it looks like a torn write or like none, and the file stays as it is.
func TestDamagedEndIsRefused(t *testing.T) {
	zeros := "last" + string(make([]byte, 2000)) + "."
	for name, damage := range map[string]func(b []byte, last int) []byte{
		"a bit beside zeros": func(b []byte, last int) []byte { b[last] ^= 1; return b },
		"a lost sector":      func(b []byte, last int) []byte { clear(b[last&^511:][:512]); return b },
		"zeros to the end":   func(b []byte, last int) []byte { clear(b[last&^511:]); return b },
		"a shorter file":     func(b []byte, last int) []byte { return b[:last] },
	} {
		t.Run(name, func(t *testing.T) {
			path, config := journalOf(t, []string{"first", string(bytes.Repeat([]byte("x"), 1000)), zeros})
			segment := filepath.Join(path, firstSegment)
			whole, err := os.ReadFile(segment)
			must(t, err)
			changed := damage(whole, bytes.Index(whole, []byte("last")))
			must(t, os.WriteFile(segment, changed, 0o600))
			_, err = Open(config())
			refusal(t, err, syscall.EIO, segment, "damaged at byte")
			_, err = Check(config().Dir, "")
			refusal(t, err, syscall.EIO, segment, "damaged at byte")
			commands, err := commandsIn(config().Dir)
			refusal(t, err, syscall.EIO, segment, "damaged at byte")
			if len(commands) == 0 || commands[0] != "first" {
				t.Errorf("before the damage are %.10q", commands)
			}
			if after, err := os.ReadFile(segment); err != nil || !bytes.Equal(after, changed) {
				t.Errorf("the segment was changed: %v", err)
			}
		})
	}
}

// The checksums do not miss a segment at either end.
func TestLostSegmentIsRefused(t *testing.T) {
	for _, lost := range []int{0, 1} {
		j := newJournal(t)
		must(t, j.save(stateOf(1, 20), entriesOf(1, 2, 20, make([]byte, 4<<10))))
		must(t, j.mark(stateOf(1, 20), markAt(1, 10)))
		must(t, j.save(stateOf(1, 20), entriesOf(1, 21, 22, nil)))
		must(t, j.release())
		segments, err := filepath.Glob(filepath.Join(j.path, "*.wal"))
		must(t, err)
		must(t, os.Remove(segments[lost]))
		_, err = End(j.dir)
		refusal(t, err, syscall.EIO, segments[1-lost], "damaged at byte")
	}
}

// A member that forgot a term or a vote could vote twice.
func TestLostVoteIsRefused(t *testing.T) {
	for _, before := range []*raftpb.HardState{stateOf(1, 1), {Term: new(uint64(2)), Commit: new(uint64(1))}} {
		j := newJournal(t)
		segment := filepath.Join(j.path, firstSegment)
		must(t, j.save(before, nil))
		old, err := os.ReadFile(segment)
		must(t, err)
		must(t, j.save(stateOf(2, 1), nil))
		must(t, j.release())
		must(t, os.WriteFile(segment, old, 0o600))
		_, err = End(j.dir)
		refusal(t, err, syscall.EIO, segment, "synced up to entry 1 in term 2")
	}
}

// The note only adds to what the segments prove: without it, or with a damaged one, a whole journal opens.
func TestDamagedNoteIsIgnored(t *testing.T) {
	j := newJournal(t)
	must(t, j.release())
	note := synced{Term: 9}.encode()
	for _, text := range [][]byte{nil, note[:20], note[:len(note)-1], append([]byte{1}, note[1:]...)} {
		must(t, os.WriteFile(filepath.Join(j.path, syncedName), text, 0o600))
		_, err := End(j.dir)
		must(t, err)
	}
}

// A record whose last byte is a zero and begins a sector has no unwritten sector.
func TestTrailingZeroIsNoTear(t *testing.T) {
	j := newJournal(t)
	segment := filepath.Join(j.path, firstSegment)
	must(t, j.save(stateOf(1, 1), entriesOf(1, 2, 2, append([]byte("last"), make([]byte, 400)...))))
	must(t, j.release())
	forgetSynced(t, j.path)
	b, err := os.ReadFile(segment)
	must(t, err)
	at := bytes.Index(b, []byte("last"))
	if at/sectorBytes == (at+400)/sectorBytes {
		t.Fatalf("the story needs zeros that cross a sector's end, not those from %d on", at)
	}
	b[at] ^= 1
	must(t, os.WriteFile(segment, b, 0o600))
	_, err = End(j.dir)
	refusal(t, err, syscall.EIO, segment, "damaged at byte")
}

func TestFolderWithPatternCharacters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, often)
		c.dir, c.members = filepath.Join(c.dir, `job[3]*?\`), []Member{guest(1)}
		c.open(1)
		defer c.close()
		want := numbered(fmt.Sprintf("%3000d", 0), 100)
		for _, cmd := range want {
			c.propose(c.leader(), cmd)
		}
		synctest.Wait()
		must(t, c.logs[1].Close())
		c.open(1)
		c.converged(want...)
		if _, err := os.Stat(filepath.Join(c.dir, "1", "journal", journalName(genesisIndex), firstSegment)); !os.IsNotExist(err) {
			t.Errorf("the first segment was not deleted: %v", err)
		}
	})
}

// FuzzJournal changes and cuts the last segment of a synced journal. The reader must refuse it, or find the same log. Without
// the note it may also take a change for a torn write, but must find the beginning of that log, and be able to continue it.
func FuzzJournal(f *testing.F) {
	j := newJournal(f)
	empty, err := surveyJournal(j.path, false)
	must(f, err)
	must(f, j.save(stateOf(1, 1), entriesOf(1, 2, 8, []byte("replaced from 4 on"))))
	must(f, j.save(stateOf(2, 3), entriesOf(2, 4, 5, []byte("replacing"))))
	must(f, j.mark(stateOf(2, 5), markAt(2, 5)))
	must(f, j.save(stateOf(2, 5), entriesOf(2, 6, 7, bytes.Repeat([]byte("x"), 600))))
	must(f, j.save(stateOf(2, 7), entriesOf(2, 8, 9, append([]byte("zeros"), make([]byte, 1100)...))))
	must(f, j.release())
	good, err := surveyJournal(j.path, false)
	must(f, err)
	whole, err := os.ReadFile(good.end.path)
	must(f, err)
	note, err := os.ReadFile(filepath.Join(j.path, syncedName))
	must(f, err)
	whole = whole[:good.end.at+2*sectorBytes]
	replacing := bytes.Index(whole, []byte("replacing"))
	f.Add(uint16(replacing), []byte{}, uint16(bytes.LastIndex(whole, []byte("xxxx"))-replacing), uint16(0))
	f.Add(uint16(0), []byte{}, uint16(0), uint16(2*sectorBytes-2)) // the file ends in the length of the next record
	for at := 0; at < len(whole); at += 331 {
		f.Add(uint16(at), []byte{1}, uint16(0), uint16(0))
		f.Add(uint16(at&^511), []byte{}, uint16(512), uint16(0))
		f.Add(uint16(0), []byte{}, uint16(0), uint16(at))
	}
	f.Fuzz(func(t *testing.T, at uint16, flips []byte, zeroed, shorter uint16) {
		changed := slices.Clone(whole)
		rest := changed[int(at)%len(whole):]
		clear(rest[:min(int(zeroed), len(rest))])
		for i := range min(len(flips), len(rest)) {
			rest[i] ^= flips[i]
		}
		changed = changed[:len(whole)-int(shorter)%len(whole)]
		must(t, os.WriteFile(good.end.path, changed, 0o600))
		must(t, os.WriteFile(filepath.Join(j.path, syncedName), note, 0o600))
		left := remains{survey{mark: good.mark}, membership{voters: []uint64{1, 2}}} // alone from the second mark on
		if left.gather(changed[min(int(empty.end.at), len(changed)):]); !sameEntries(left.entries, good.entries[:len(left.entries)]) {
			t.Fatalf("salvaged other entries than were written: %v", left.entries)
		}
		s, err := surveyJournal(j.path, false)
		if err != nil {
			refusal(t, err, syscall.EIO, j.path, damageOrWayOut(err))
		} else if s.last() != good.last() || !sameEntries(s.entries[s.countBelow(6):], good.entries) || s.state.GetTerm() != 2 || s.state.GetVote() != 1 {
			t.Fatalf("the log ends at %v with the state %v, and is not refused", s.last(), s.state)
		}
		forgetSynced(t, j.path)
		if s, err = surveyJournal(j.path, false); err != nil {
			refusal(t, err, syscall.EIO, j.path, damageOrWayOut(err))
			return
		}
		if kept := s.entries[s.countBelow(6):]; s.last().Term == 2 && !sameEntries(kept, good.entries[:min(len(kept), len(good.entries))]) {
			t.Fatalf("other entries than were written: %v", kept)
		}
		must(t, cut(Config{}.withDefaults(), s))
		again, err := openJournal(zap.NewNop(), s, hooks{})
		must(t, err)
		must(t, again.release())
	})
}

// damageOrWayOut is what a refusal has to say: the place of the damage, to which the caller adds a remedy, or else the remedy.
func damageOrWayOut(err error) string {
	if errors.Is(err, ErrDamaged) {
		return "damaged at byte"
	}
	return wayOut
}
