package metastore

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
)

// commands draws commands over few names, so that they meet. pick(n) is a number
// below n; the store is asked only what a leader would ask it.
type commands struct {
	pick  func(n int) int
	store *Store
	clock int64
	// anonymous: without operation ids, whose memory is a story of its own, and without jobs, which leave the tree alone.
	anonymous bool
	// logged: with the write-back log, once a command has opened it.
	logged      bool
	withholding bool // with files that their writers have not closed

	reserved int64 // the id that was reserved or used last
}

func (c *commands) path() string {
	p := ""
	for range 1 + c.pick(3) {
		p += "/" + []string{"a", "b", "c"}[c.pick(3)]
	}
	return p
}

func (c *commands) header() Header {
	c.clock += int64(c.pick(100_000))
	h := Header{Time: c.clock, User: "alice", Group: "staff"}
	if !c.anonymous && c.pick(3) == 0 {
		h.OpID[0], h.OpID[1] = 1, byte(c.pick(40))
	}
	if open, _ := c.store.LogState(); open {
		h.Client, h.Wait, h.Store = []string{"one", "two"}[c.pick(2)], c.pick(4) == 0, Abilities(c.pick(8))
	}
	return h
}

func (c *commands) next() command {
	h, one := c.header(), func() bool { return c.pick(2) == 0 }
	if c.logged && c.pick(3) == 0 {
		return c.ofLog(h)
	}
	if open, _ := c.store.LogState(); open && c.withholding && c.pick(3) == 0 {
		return c.withhold(h)
	}
	switch c.pick(23) {
	case 20, 21, 22:
		return c.publish(h)
	case 0, 1, 2:
		return CreateFile{Header: h, Path: c.path(), Recursive: one(), Persisted: one()}
	case 3, 4:
		return CompleteFile{Header: h, Path: c.path(), Length: int64(c.pick(1000)), Persistence: Persistence(c.pick(3))}
	case 5:
		return CreateDirectory{Header: h, Path: c.path(), Recursive: one(), AllowExists: one(), Persisted: one()}
	case 6:
		return Delete{Header: h, Path: c.path(), Recursive: one(), GoosefsOnly: one(), Deferred: one() && h.Client == ""}
	case 7, 8:
		return Rename{Header: h, Src: c.path(), Dst: c.path(), Deferred: one() && h.Client == "", Replace: c.logged && one()}
	case 9:
		return AddMount{Header: h, Path: c.path(), UFS: "mem://" + c.path()[1:], ReadOnly: c.pick(4) == 0, Shared: one()}
	case 10:
		return RemoveMount{Header: h, Path: c.path()}
	case 11, 12:
		return c.load(h)
	case 14, 15:
		return c.setACL(h)
	case 13:
		return CreateSymlink{Header: h, Path: c.path(), Target: c.path(), Recursive: one()}
	case 16:
		return c.setNamespace(h)
	case 17:
		return c.finishIntent(h)
	case 18:
		return c.job(h)
	default:
		return SetAttribute{Header: h, Path: c.path(), Mode: new(uint32(c.pick(0o1000))), Recursive: one()}
	}
}

// publish makes a file or replaces one, or reserves the ids for that.
func (c *commands) publish(h Header) command {
	if !c.store.Reserved(NextReserved(c.reserved)) {
		c.reserved = idOf((c.store.state.nextContainer+ReservedIDs-1)>>groupShift<<groupShift - 1)
		return ReserveIDs{Header: h}
	}
	c.reserved = NextReserved(c.reserved)
	p := PublishFile{Header: h, Path: c.path(), ID: c.reserved, Length: int64(c.pick(3)), Persist: c.pick(4) > 0}
	if r, err := c.store.Resolve(p.Path); err == nil && r.Inode != nil && c.pick(4) > 0 {
		p.Replaces = r.Inode.ID + int64(c.pick(8)/7) // now and then another one
	}
	if p.Persist && c.pick(2) == 0 {
		p.Content = make([]byte, p.Length)
	}
	return p
}

// withhold makes a withheld file, writes to a file, or changes its state.
func (c *commands) withhold(h Header) command {
	next := c.publish(h)
	p, ok := next.(PublishFile)
	w := Withholding(c.pick(3))
	r, _ := c.store.Resolve(p.Path)
	switch {
	case !ok:
		return next
	case r.Inode == nil:
		p.Withholding = w
		return p
	case c.pick(2) == 0:
		return SetWithholding{Header: h, File: r.Inode.ID, To: w}
	}
	patch := PatchFile{Header: h, Number: r.Inode.FileNumber(), Base: r.Inode.Revision, ID: p.ID, Size: p.Length, Content: p.Content, Persist: true, Withholding: w}
	if c.pick(2) == 0 {
		patch.Cut = new(int64(0))
	}
	return patch
}

// records are those of all mounts.
func (c *commands) records() (all []*Record) {
	for _, m := range c.store.Mounts() {
		all = append(all, c.store.Records(m.ID)...)
	}
	return all
}

// ofLog opens the write-back log, begins an upload, or takes a record a step further, also where a leader would not.
func (c *commands) ofLog(h Header) command {
	if open, _ := c.store.LogState(); !open {
		files, _ := c.store.Unfinished(context.Background())
		return OpenLog{Header: h, Files: files, Last: true}
	}
	all := c.records()
	if len(all) == 0 || c.pick(8) == 0 {
		r, err := c.store.Resolve(c.path())
		if err != nil || r.Inode == nil {
			return Reap{Header: h}
		}
		return BeginUpload{Header: h, File: r.Inode.ID, Name: r.Rel, Token: []string{"t", "u"}[c.pick(2)], Upload: "u", Receipt: []string{"", "r"}[c.pick(2)]}
	}
	r := all[c.pick(len(all))]
	s := Step{Seq: r.Seq, Token: r.Token, Version: fmt.Sprint("v", c.clock), Copied: r.Copies || c.pick(2) == 0, Stale: c.pick(8) == 0, Unsure: c.pick(4) == 0}
	switch {
	case r.Park != NotParked:
		s.Kind = []StepKind{Resume, Drop}[c.pick(2)]
	case !r.Claimed() || !r.Tried:
		s.Kind, s.Token = Claim, "t"
	default:
		s.Kind, s.Park = []StepKind{Settle, Settle, Settle, Note, Stall, Drop}[c.pick(6)], Conflict
	}
	if r.Dir && !r.Copies {
		s.Copied = false
	}
	return Advance{Header: h, Steps: []Step{s}}
}

// finishIntent finishes the first one of a mount, if there is any.
func (c *commands) finishIntent(h Header) command {
	for _, m := range c.store.Mounts() {
		if len(m.Intents) > 0 {
			return FinishIntent{Header: h, Mount: m.Path, From: m.Intents[0].From, To: m.Intents[0].To}
		}
	}
	return Reap{Header: h}
}

// job starts one, or changes one that is there.
func (c *commands) job(h Header) command {
	if c.anonymous {
		return Reap{Header: h}
	}
	known := c.store.Jobs()
	if len(known) == 0 || c.pick(3) == 0 {
		return StartJob{Header: h, Path: c.path(), Options: JobOptions{Replicas: int32(c.pick(3))}}
	}
	id := known[c.pick(len(known))].ID
	if c.pick(2) == 0 {
		return EndJob{Header: h, ID: id, Status: JobStatus(c.pick(5))}
	}
	return AdvanceJob{Header: h, ID: id, Progress: JobProgress{Cursor: c.path(), Files: int64(c.pick(9)), Failures: make([]JobFailure, c.pick(2))}}
}

// setNamespace changes some of a namespace that is there, or not.
func (c *commands) setNamespace(h Header) command {
	set := SetNamespace{Header: h, Name: []string{"a", "b", "c", "a/b"}[c.pick(4)]}
	switch c.pick(5) {
	case 0:
		set.Write, set.Read = new(WritePolicy(c.pick(8))), new(ReadPolicy(c.pick(7)))
	case 1:
		set.TTL, set.Action = new(int64(c.pick(3)-1)), new(TTLAction(c.pick(4)))
	case 2:
		set.ReadOnly, set.Shared = new(c.pick(2) == 0), new(c.pick(2) == 0)
	case 3:
		set.SetOptions, set.Secrets = map[string]string{"k": "v"}, []string{"k"}
	case 4:
		set.RemoveOptions, set.FreedUntil = []string{"k"}, new(c.clock)
	}
	return set
}

// setACL is a change that is good for a directory, at least.
func (c *commands) setACL(h Header) command {
	set := SetACL{Header: h, Path: c.path(), Action: ACLAction(c.pick(5)), Recursive: c.pick(3) == 0}
	rights := func() uint32 { return uint32(c.pick(8)) }
	one := func(kind ACLKind, name string, isDefault bool) {
		set.Entries = append(set.Entries, ACLEntry{kind, name, rights(), isDefault})
	}
	for _, isDefault := range []bool{false, true}[:1+c.pick(2)] {
		if set.Action == ACLReplace {
			one(ACLOwner, "", isDefault)
			one(ACLOwningGroup, "", isDefault)
			one(ACLOther, "", isDefault)
		}
		one(ACLNamedUser+ACLKind(2*c.pick(2)), []string{"alice", "bob"}[c.pick(2)], isDefault)
		if c.pick(4) == 0 {
			one(ACLMask, "", isDefault)
		}
	}
	if set.Action >= ACLRemoveAll {
		set.Entries = nil
	}
	return set
}

// load is what a leader would find in a UFS directory: some of what is known,
// changed or not, something new, and some that is gone.
func (c *commands) load(h Header) command {
	load := LoadEntries{Header: h, Dir: c.path(), Final: c.pick(2) == 0}
	if c.pick(4) == 0 {
		load.Dir = "/"
	}
	r, err := c.store.Resolve(load.Dir)
	if err != nil || r.Inode == nil {
		return load
	}
	load.DirID = r.Inode.ID
	for _, name := range []string{"a", "b", "c"} {
		switch c.pick(4) {
		case 0:
			load.Entries = append(load.Entries, Entry{Name: name, Dir: true})
		case 1:
			n := c.pick(3)
			load.Entries = append(load.Entries, Entry{Name: name, Length: int64(n), Version: string(rune('v' + n))})
		case 2:
			if known, err := c.store.Resolve(ChildPath(load.Dir, name)); err == nil && known.Inode != nil {
				load.Gone = append(load.Gone, Gone{Name: name, ID: known.Inode.ID})
			}
		}
	}
	return load
}

// randomLog is a log of n commands that mostly do something.
func randomLog(t testing.TB, random *rand.Rand, n int) [][]byte {
	s := open(t, t.TempDir())
	c := commands{pick: random.IntN, store: s}
	var log [][]byte
	for len(log) < n {
		c.logged = len(log) > n/2
		log = append(log, c.next().(interface{ Encode() []byte }).Encode())
		s.Apply(uint64(len(log)), log[len(log)-1:])
	}
	return log
}

// TestRandomWriteBack applies random commands with the log open. One that fails changes nothing, the store stays sound and is the same
// after a restart, and the log can always be worked off.
func TestRandomWriteBack(t *testing.T) {
	for seed := range uint64(24) {
		dir, index := t.TempDir(), uint64(0)
		s := open(t, dir)
		c := commands{pick: rand.New(rand.NewPCG(seed, 22)).IntN, store: s, anonymous: true, withholding: seed >= 12}
		var story string
		apply := func(cmd command) {
			before := s.state
			index++
			story += fmt.Sprintf("%T%+v\n", cmd, cmd)
			err, failed := s.Apply(index, [][]byte{encode(cmd)})[0].(error)
			after := s.state
			if after.applied, after.commands = before.applied, before.commands; failed && after != before {
				t.Fatalf("seed %d: the last command failed with %v and changed the state\n%s", seed, err, story)
			}
		}
		check := func() {
			if err := s.Check(); err != nil {
				t.Fatalf("seed %d: %v\n%s", seed, err, story)
			}
		}
		apply(AddMount{Header: c.header(), Path: "/", UFS: "mem://root"})
		if c.withholding {
			apply(RaiseFormat{Format: withholdingFormat})
		}
		for i := range 400 {
			c.logged = i > 30
			if apply(c.next()); i%200 == 199 {
				check()
			}
		}
		hash := s.Hash()
		s.Close()
		if s = open(t, dir); s.Hash() != hash {
			t.Fatalf("seed %d: a restart changes the state", seed)
		}
		c.store = s
		for left := 4 * len(c.records()); len(c.records()) > 0; left-- {
			r := c.records()[0]
			if left == 0 {
				t.Fatalf("seed %d: the log does not get past %+v\n%s", seed, r, story)
			}
			apply(SetWithholding{Header: c.header(), File: r.File})
			token := cmp.Or(r.Token, "t")
			apply(Advance{Header: c.header(), Steps: []Step{
				{Seq: r.Seq, Kind: Resume}, {Seq: r.Seq, Kind: Claim, Token: token}, {Seq: r.Seq, Kind: Settle, Token: token, Version: "last", Copied: r.Copies},
			}})
		}
		check()
		s.Close()
	}
}
