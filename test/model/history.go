package model

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is what is asked.
type Kind string

// Create makes an incomplete file, Complete ends its writing, Publish makes a complete, empty one, Remove with Recursive takes all below along, Rename
// replaces nothing, SetMode changes permission bits. Stat and List only read.
const (
	Create   Kind = "create"
	Complete Kind = "complete"
	Publish  Kind = "publish"
	Mkdir    Kind = "mkdir"
	Remove   Kind = "remove"
	Rename   Kind = "rename"
	SetMode  Kind = "chmod"
	Stat     Kind = "stat"
	List     Kind = "list"
)

// reads says that the kind changes nothing.
func (k Kind) reads() bool { return k == Stat || k == List }

// Input is what a client asks. Paths are clean and absolute, and lie below a top directory or are one.
type Input struct {
	Kind      Kind
	Path      string
	To        string // Rename; below the same top directory
	Recursive bool   // Remove
	Length    int64  // Complete
	Mode      uint32 // Create, Publish, Mkdir, SetMode
}

// Output is what it is told.
type Output struct {
	Unknown bool          // it may have happened, or may yet, or not
	Refused bool          // it did not happen, for reasons that are not in the names; Err says which
	Err     syscall.Errno // 0: done
	Entry   Entry         // of Stat, and of Create where the caller was told
	Entries []Entry       // of List, by name
}

// Entry is a file or directory as a client sees it.
type Entry struct {
	Name     string // without the path
	ID       int64  // 0: not told
	Dir      bool
	Complete bool  // true for directories
	Length   int64 // of a directory: how many entries it has
	Mode     uint32
}

// top is the top directory that the input is about.
func (in Input) top() string {
	first, _, _ := strings.Cut(strings.TrimPrefix(in.Path, "/"), "/")
	return "/" + first
}

func (in Input) String() string {
	switch in.Kind {
	case Create, Publish, Mkdir, SetMode:
		return fmt.Sprintf("%s %s %o", in.Kind, in.Path, in.Mode)
	case Complete:
		return fmt.Sprintf("%s %s %d", in.Kind, in.Path, in.Length)
	case Rename:
		return fmt.Sprintf("%s %s %s", in.Kind, in.Path, in.To)
	case Remove:
		if in.Recursive {
			return fmt.Sprintf("%s -R %s", in.Kind, in.Path)
		}
	}
	return fmt.Sprintf("%s %s", in.Kind, in.Path)
}

func (o Output) String() string {
	switch {
	case o.Unknown:
		return "unknown"
	case o.Err != 0:
		return o.Err.Error()
	case o.Entries != nil:
		var names []string
		for _, e := range o.Entries {
			names = append(names, e.String())
		}
		return "[" + strings.Join(names, ", ") + "]"
	case o.Entry != Entry{}:
		return o.Entry.String()
	}
	return "done"
}

func (e Entry) String() string {
	kind := "file"
	switch {
	case e.Dir:
		kind = "dir"
	case !e.Complete:
		kind = "incomplete"
	}
	return fmt.Sprintf("%s %s %d %o id %x", e.Name, kind, e.Length, e.Mode, e.ID)
}

// same says whether what a client was told of an entry fits what the model knows of it. An id that either does not
// know fits.
func (e Entry) same(told Entry) bool {
	if told.ID == 0 || e.ID == 0 {
		told.ID, e.ID = 0, 0
	}
	return e == told
}

func byName(a, b Entry) int { return strings.Compare(a.Name, b.Name) }

// sorted is the entries by name.
func sorted(entries []Entry) []Entry {
	entries = slices.Clone(entries)
	slices.SortFunc(entries, byName)
	return entries
}

// History is what clients asked and were told. Its methods may be called from any goroutine. The zero value is empty.
type History struct {
	mu struct {
		sync.Mutex
		clock      int64 // counts calls and returns
		operations []porcupine.Operation
		open       map[string]int // changes with an unknown outcome, by top directory
		acked      int
		refused    int
	}
}

// Do records a call of a client and its outcome. A client is a number; it does one thing at a time.
func (h *History) Do(client int, in Input, call func() Output) Output {
	began := h.tick()
	out := call()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.clock++
	op := porcupine.Operation{ClientId: client, Input: in, Call: began, Output: out, Return: h.mu.clock}
	switch {
	case out.Unknown && in.Kind.reads():
		return out // it tells nothing
	case out.Unknown:
		if h.mu.open == nil {
			h.mu.open = make(map[string]int)
		}
		h.mu.open[in.top()]++
		op.Return = math.MaxInt64
	case out.Refused:
		h.mu.refused++
		return out
	default:
		h.mu.acked++
	}
	h.mu.operations = append(h.mu.operations, op)
	return out
}

func (h *History) tick() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.clock++
	return h.mu.clock
}

// Open counts the changes below a top directory, or all of them for "", whose outcome is unknown.
func (h *History) Open(top string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if top != "" {
		return h.mu.open[top]
	}
	all := 0
	for _, n := range h.mu.open {
		all += n
	}
	return all
}

// Acked counts the operations that a client was told the outcome of, be it done or impossible.
func (h *History) Acked() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.acked
}

// Settle removes what decide says never happened, of the changes whose outcome is unknown: a log that was read
// afterwards knows.
func (h *History) Settle(happened func(client int, in Input) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	kept := h.mu.operations[:0]
	for _, op := range h.mu.operations {
		if op.Output.(Output).Unknown && !happened(op.ClientId, op.Input.(Input)) {
			h.mu.open[op.Input.(Input).top()]--
			continue
		}
		kept = append(kept, op)
	}
	h.mu.operations = kept
}

// Verdict is what a check found out.
type Verdict string

// Undecided: it would have taken too long. It counts as a failure.
const (
	Legal     Verdict = "legal"
	Illegal   Verdict = "illegal"
	Undecided Verdict = "undecided"
)

// Check says whether the history is linearizable. If it is not, and page is not empty, it is drawn there, as HTML, and
// what contradicts what is told in page.txt.
func (h *History) Check(limit time.Duration, page string) (Verdict, error) {
	h.mu.Lock()
	operations := h.mu.operations
	h.mu.Unlock()
	m := namespace()
	verdict := Undecided
	switch porcupine.CheckOperationsTimeout(m, operations, limit) {
	case porcupine.Ok:
		return Legal, nil
	case porcupine.Illegal:
		verdict = Illegal
	}
	if page == "" {
		return verdict, nil
	}
	_, info := porcupine.CheckOperationsVerbose(m, operations, limit) // slower: only for what is drawn
	return verdict, errors.Join(
		porcupine.VisualizePath(m, info, page),
		os.WriteFile(page+".txt", []byte(explain(partition(operations), info)), 0o644))
}
