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
	"goosefs/roles/cmdline"
)

// printBacklogSummary adds pending changes to the summary, if there are any.
func printBacklogSummary(s *session, all client.MountBacklog) {
	if all.Changes == 0 {
		return
	}
	s.printf("    Pending Changes: %d\n", all.Changes)
	s.printf("        Size: %s\n", cmdline.HumanSize(all.Bytes))
	s.printf("        Oldest: %s\n", all.Oldest.Round(time.Second))
	s.printf("        Parked: %d\n", all.Parked)
	s.printf("        Failing: %d\n", all.Failing)
	if all.Reason != "" {
		s.printf("        Reason: %s\n", cmdline.OneLine(all.Reason))
	}
}

// printBacklog prints a table of pending changes by mount, and names those that are parked or fail.
func printBacklog(s *session, b client.Backlog) {
	if len(b.Mounts) == 0 {
		return
	}
	s.printf("\nPending changes:\n")
	rows := [][]string{{"Mount", "Changes", "Size", "Oldest", "Parked", "Failing"}}
	for _, m := range b.Mounts {
		rows = append(rows, []string{s.name(m.Path), fmt.Sprint(m.Changes), cmdline.HumanSize(m.Bytes), m.Oldest.Round(time.Second).String(), fmt.Sprint(m.Parked), fmt.Sprint(m.Failing)})
	}
	s.printColumns(rows, make([]int, len(rows[0])))
	for _, m := range b.Mounts {
		if m.Reason != "" {
			s.printf("%s: %s\n", s.name(m.Path), cmdline.OneLine(m.Reason))
		}
	}
	all := b.Total()
	printLogged(s, slices.DeleteFunc(b.Changes, func(c client.LoggedChange) bool { return c.Parked == "" && c.Reason == "" }), all.Parked+all.Failing)
	if all.Parked > 0 {
		s.printf("To decide the parked changes: goosefs fs resolve\n")
	}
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

func printDropped(s *session, files wire.DroppedFiles) error {
	s.printf("Writes to %d file(s) were dropped, because a mount could not publish them:\n", len(files))
	for _, line := range files.Lines() {
		s.printf("    %s\n", line)
	}
	return s.printf("%s\n", droppedRemedy)
}

// checkNothingDropped names the files at and below a path whose writes were dropped, and fails if there are any.
func checkNothingDropped(ctx context.Context, s *session, c cluster, at string) error {
	files, err := c.Dropped(ctx, wire.DroppedQuery{Path: at})
	if err != nil || len(files) == 0 {
		return err
	}
	printDropped(s, files)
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
