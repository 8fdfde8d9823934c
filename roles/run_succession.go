package roles

import (
	"encoding/json"
	"os"
	"time"

	"goosefs/fuse"
	"goosefs/roles/run"
)

// succession is what a server of goosefs run gets from a killed predecessor, and leaves with its tasks for a successor; see [run.Handover].
// It is the [connectionStore] of its mount.
type succession struct {
	successionState
	lock, socket *os.File
	connection   *fuse.Connection // nil: there is no mount
	covered      *os.File         // see [covered.Folder]; may be nil
}

type successionState struct {
	Folder string    // of the cache; empty: there was no predecessor
	Since  time.Time // see [covered.Folder]
}

// newSuccession reads a [run.Launch]. Behind the lock and the socket come the two files of a connection, and the covered folder.
func newSuccession(files []*os.File, from *run.Handover) (*succession, error) {
	s := &succession{lock: files[0], socket: files[1]}
	if len(files) > 3 {
		s.connection = &fuse.Connection{Device: files[2], Kept: files[3]}
	}
	if len(files) > 4 {
		s.covered = files[4]
	}
	if from == nil {
		return s, nil
	}
	return s, json.Unmarshal(from.State, &s.successionState)
}

func (s *succession) resumes() bool { return s.Folder != "" }

// hasConnection reports whether there is a mount that another process could serve.
func (s *succession) hasConnection() bool { return s.connection != nil && s.connection.Resumable() }

// handover returns what the tasks are to hold.
func (s *succession) handover(folder string) (*run.Handover, []*os.File) {
	state, _ := json.Marshal(successionState{folder, s.Since}) // it has only a string and a time
	files := []*os.File{s.socket}
	if s.connection != nil {
		if files = append(files, s.connection.Device, s.connection.Kept); s.covered != nil {
			files = append(files, s.covered)
		}
	}
	return &run.Handover{State: state}, files
}

func (s *succession) take(mountpoint string) *fuse.Connection {
	if s.connection == nil {
		return nil
	}
	if s.connection.Point = mountpoint; !s.connection.Alive() { // the predecessor was about to end
		s.connection.Close()
		return nil
	}
	return s.connection
}

func (s *succession) put(c *fuse.Connection) error {
	s.connection = c
	return nil
}

// drop has nothing to do: the tasks close their files when they leave.
func (s *succession) drop() {}
