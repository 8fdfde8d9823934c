package shell

import (
	"context"
	"fmt"
	"slices"
	"time"

	"goosefs/internal/client"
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
