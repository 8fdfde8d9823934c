package shell

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// printBacklogSummary adds pending changes to the summary, if there are any.
func (s *session) printBacklogSummary(all client.MountBacklog) {
	if all.Changes == 0 {
		return
	}
	s.printf("    Pending Changes: %d\n", all.Changes)
	s.printf("        Size: %s\n", humanSize(all.Bytes))
	s.printf("        Oldest: %s\n", all.Oldest.Round(time.Second))
	s.printf("        Parked: %d\n", all.Parked)
	s.printf("        Failing: %d\n", all.Failing)
	if all.Reason != "" {
		s.printf("        Reason: %s\n", oneLine(all.Reason))
	}
}

// printBacklog prints a table of pending changes by mount, and names those that are parked or fail.
func (s *session) printBacklog(b client.Backlog) {
	if len(b.Mounts) == 0 {
		return
	}
	s.printf("\nPending changes:\n")
	rows := [][]string{{"Mount", "Changes", "Size", "Oldest", "Parked", "Failing"}}
	for _, m := range b.Mounts {
		rows = append(rows, []string{s.name(m.Path), fmt.Sprint(m.Changes), humanSize(m.Bytes), m.Oldest.Round(time.Second).String(), fmt.Sprint(m.Parked), fmt.Sprint(m.Failing)})
	}
	s.printColumns(rows, make([]int, len(rows[0])))
	for _, m := range b.Mounts {
		if m.Reason != "" {
			s.printf("%s: %s\n", s.name(m.Path), oneLine(m.Reason))
		}
	}
	all := b.Total()
	s.printLogged(slices.DeleteFunc(b.Changes, func(c client.LoggedChange) bool { return c.Parked == "" && c.Reason == "" }), all.Parked+all.Failing)
	if all.Parked > 0 {
		s.printf("To decide the parked changes: goosefs fs resolve\n")
	}
}

const (
	// failingLong is the age from which a change that fails is a problem: a store may be away for a moment.
	failingLong = 2 * time.Minute
	// pendingLong is the age from which a change that does not fail is worth a hint.
	pendingLong = 15 * time.Minute
)

func checkWrites(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	b, err := backlog(ctx, c, "/", 0)
	if err != nil {
		return false, err
	}
	said, healthy, err := checkUploads(ctx, s, c)
	if err != nil {
		return false, err
	}
	for _, m := range b.Mounts {
		trouble, remedy, hint := diagnoseBacklog(m)
		if trouble == "" {
			continue
		}
		healthy, said = healthy && hint, true
		problem := fmt.Sprintf("Mount %s has %s pending, the oldest for %s; %s", m.Path, amount(m.Changes, m.Bytes), m.Oldest.Round(time.Second), trouble)
		if s.wantsJSON() {
			s.json(map[string]any{"category": "writes", "host": "", "problem": problem, "remedy": remedy, "hint": hint, "mount": m.Path, "pending": jsonOfBacklog(m)})
		} else {
			s.finding("writes", "", problem, remedy, hint)
		}
	}
	lacking, err := c.Unstored(ctx, "/")
	if err != nil {
		return false, err
	}
	for _, kind := range cacheOnlyFiles(lacking) {
		said = true
		s.finding("writes", "", kind.Problem, kind.Remedy, true)
	}
	if !said {
		return true, s.allWell("No change is held up on its way to an under file system.")
	}
	return healthy, nil
}

// diagnoseBacklog says what is wrong with the pending changes of a mount. trouble is empty if nothing is.
func diagnoseBacklog(m client.MountBacklog) (trouble, remedy string, hint bool) {
	switch {
	case m.Parked > 0:
		return fmt.Sprintf("%d are parked: %s", m.Parked, m.Reason), "List them, and decide which side to keep: goosefs fs resolve " + m.Path, false
	case m.Stopped:
		return "it is not written: " + m.Reason, "Make it writable: goosefs fsadmin ufs --mode readWrite URI, or goosefs fs updateMount " + m.Path, false
	case m.Failing > 0:
		return fmt.Sprintf("%d fail: %s", m.Failing, m.Reason), "Remove the cause; they are tried again. To try now and wait: goosefs fs flush " + m.Path, m.Oldest < failingLong
	case m.Oldest >= pendingLong:
		return "the under file system is slower than the writers", "goosefs fsadmin report ufs shows its requests. To wait: goosefs fs flush " + m.Path, true
	}
	return "", "", false
}

type backlogJSON struct {
	Changes int64  `json:"changes"`
	Bytes   int64  `json:"bytes"`
	Oldest  int64  `json:"oldestAgeMs"`
	Parked  int64  `json:"parked"`
	Failing int64  `json:"failing"`
	Stopped bool   `json:"stopped"`
	Reason  string `json:"reason"`
}

func jsonOfBacklog(m client.MountBacklog) backlogJSON {
	return backlogJSON{m.Changes, m.Bytes, m.Oldest.Milliseconds(), m.Parked, m.Failing, m.Stopped, m.Reason}
}

type changeJSON struct {
	Kind   string `json:"kind"`
	Path   string `json:"path"`
	From   string `json:"from,omitempty"`
	Bytes  int64  `json:"bytes"`
	Age    int64  `json:"ageMs"`
	Parked string `json:"parked"`
	Reason string `json:"reason"`
}

func jsonOfChange(c client.LoggedChange) changeJSON {
	return changeJSON{c.Kind, c.Path, c.From, c.Bytes, c.Age.Milliseconds(), c.Parked, c.Reason}
}

const droppedRemedy = "Remove the cause and write the files again, or remove them. To accept the loss: goosefs fs resolve --keep store PATH"

func (s *session) printDropped(files wire.DroppedFiles) error {
	s.printf("Writes to %d file(s) were dropped, because a mount could not publish them:\n", len(files))
	for _, line := range files.Lines() {
		s.printf("    %s\n", line)
	}
	return s.printf("%s\n", droppedRemedy)
}

// checkNothingDropped names the files at and below a path whose writes were dropped, and fails if there are any.
func (s *session) checkNothingDropped(ctx context.Context, c cluster, at string) error {
	files, err := c.Dropped(ctx, wire.DroppedQuery{Path: at})
	if err != nil || len(files) == 0 {
		return err
	}
	s.printDropped(files)
	return faultf("flush", at, syscall.EIO, "Not all of %s is stored: writes to %d file(s) were dropped", at, len(files))
}

// droppedChanges gives dropped writes the form of parked changes.
func droppedChanges(files wire.DroppedFiles) (changes []client.LoggedChange) {
	for _, f := range files {
		changes = append(changes, client.LoggedChange{Kind: "write", Path: f.Path, Bytes: f.Bytes, Parked: "dropped", Reason: f.Reason})
	}
	return changes
}

// addDropped lists the dropped writes of a mount by their paths on this host. They are its problem unless it has another.
func (st *mountStatus) addDropped(m HostMount, files wire.DroppedFiles) {
	for i := range files {
		files[i].Path = path.Join(m.Point, files[i].Path)
	}
	st.Dropped = files
	if len(files) > 0 && st.Problem == "" {
		st.Problem = files.Problem()
		st.Remedy = []string{"remove the cause and write the files again, or run:", resolveCommand(m, "/", "store", "accepts the loss")}
	}
}

// unstoredFiles is a kind of files that only the cache has, although they are not pending.
type unstoredFiles struct {
	Files   int64  `json:"files"`
	Bytes   int64  `json:"bytes"`
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
}

func (u unstoredFiles) String() string { return u.Problem + ". " + u.Remedy }

func describeFiles(t client.FileTotal, state, remedy string) unstoredFiles {
	problem := fmt.Sprintf("%d file(s), %s, %s", t.Files, humanSize(t.Bytes), state)
	if t.Example != "" {
		problem += fmt.Sprintf(", such as %q", t.Example)
	}
	return unstoredFiles{t.Files, t.Bytes, problem, remedy}
}

// cacheOnlyFiles describes the files that stay in the cache until somebody acts.
func cacheOnlyFiles(u client.Unstored) (kinds []unstoredFiles) {
	if u.Sourceless.Files > 0 {
		kinds = append(kinds, describeFiles(u.Sourceless, "are only in the cache, outside all sources",
			"Move them into a source, which goosefs fs mount lists: goosefs fs distributedMv PATH /SOURCE/NAME"))
	}
	if t := u.CacheOnly; t.Files > 0 {
		dir := "PATH"
		if t.Example != "" {
			dir = shellWord(path.Dir(t.Example))
		}
		kinds = append(kinds, describeFiles(t, "are only in the cache, as their write type says", "To store them: goosefs fs persist "+dir))
	}
	return kinds
}

// allUnstoredFiles also describes the files that are being written.
func allUnstoredFiles(u client.Unstored) []unstoredFiles {
	kinds := cacheOnlyFiles(u)
	if u.Unclosed.Files > 0 {
		kinds = append(kinds, describeFiles(u.Unclosed, "are still being written", "They are stored when their writers close or sync them"))
	}
	return kinds
}
