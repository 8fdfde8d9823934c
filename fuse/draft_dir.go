package fuse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"goosefs/fuse/draft"

	"golang.org/x/sys/unix"
)

// draftsFolder has the folders of drafts.
func (m *Mounted) draftsFolder() string { return draft.Folder(m.opts.DraftDir) }

// draftDirName returns the name of the folder that has the view's drafts, and the prefix of those of all its mount's views. They are named
// after the shared memory, which is the mount's as long as there is one.
func (m *view) draftDirName() (name, ofMount string, err error) {
	var st unix.Statx_t
	if err := unix.Statx(int(m.nodes.file.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", "", err
	}
	ofMount = fmt.Sprintf("%s%d-%d.%09d", draft.FolderPrefix, st.Ino, st.Btime.Sec, st.Btime.Nsec)
	if m.inodes.history == 0 {
		return ofMount, ofMount, nil
	}
	return fmt.Sprint(ofMount, "-", m.inodes.history), ofMount, nil
}

// draftDir returns the path of a folder of drafts. An earlier process of the mount may have had it in TMPDIR.
func (m *view) draftDir(name string) string {
	var st unix.Stat_t
	earlier := filepath.Join(os.TempDir(), name)
	if unix.Lstat(earlier, &st) == nil && int(st.Uid) == os.Geteuid() {
		return earlier
	}
	return filepath.Join(m.draftsFolder(), name)
}

// resumeDrafts has the view's drafts outlive this process, and goes on with those of an earlier one. An error leaves the mount to the
// previous program.
func (m *view) resumeDrafts() error {
	if m.changes == nil {
		return nil
	}
	known := make(map[int64]bool)
	for _, node := range m.nodes.nodes() {
		known[int64(m.inodes.number(node))] = true
	}
	name, _, err := m.draftDirName()
	if err == nil {
		err = m.changes.files.Resume(m.draftDir(name), known)
	}
	if errors.Is(err, draft.ErrOldDraft) {
		return fmt.Errorf("cannot take over the mount at %s: %w; close the file and try again, or unmount and mount again", m.at.point, err)
	}
	if err != nil {
		m.log.Error("files that are being written end with this process", "at", m.at.point, "err", err)
	}
	return nil
}

// freeAbandonedDrafts gives back the room in the cache that mounts have left which were killed.
func (m *view) freeAbandonedDrafts() {
	if m.changes == nil || m.handles.process > 1 {
		return
	}
	for _, dir := range draft.Folders(m.draftsFolder(), draft.FolderPrefix) {
		m.changes.files.FreeAbandoned(dir)
	}
}

// abandonOutdatedDrafts gives up the drafts that earlier processes have left of earlier histories. A driver ends its mounts while no process
// serves them, so in its folder those of earlier mounts go too.
func (m *view) abandonOutdatedDrafts() {
	name, outdated, err := m.draftDirName()
	if err != nil || m.changes == nil {
		return
	}
	if m.opts.DraftDir != "" && m.opts.Backing != nil {
		outdated = draft.FolderPrefix
	} else if m.inodes.history == 0 {
		return
	}
	for _, dir := range draft.Folders(m.draftsFolder(), outdated) {
		if filepath.Base(dir) != name {
			draft.Abandon(dir)
		}
	}
}

// recoverWait is how long a new mount keeps programs waiting for the files of a dead one. Until they are published, they count as dropped.
const recoverWait = 30 * time.Second

// recoverDrafts publishes what dead mounts have saved.
func (m *view) recoverDrafts(ctx context.Context) {
	if m.changes == nil {
		return
	}
	done := make(chan struct{})
	m.running.Go(func() {
		defer close(done)
		m.changes.files.Recover(m.serving, m.draftsFolder(), m.opts.Root, func(path string) {
			m.log.Info("published what an earlier mount had saved of an open file", "path", path)
			m.undo([]string{path})
		})
	})
	if m.handles.process == 1 {
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(recoverWait):
		}
	}
}
