package shell

import (
	"context"
	"path"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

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
