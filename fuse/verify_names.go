package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
)

// A kernel without expire-only can only be told to drop a name. That shows its file as "(deleted)", and detaches what is mounted on it. So
// there the mount asks the masters, and drops only names that have changed. It does so at once for a path that was pushed. Names that are
// only in doubt, such as all after a lost stream, follow in the background. Meanwhile the kernel asks for their attributes at each use, and
// gets ESTALE for a file that has lost its name and is not open.

// verifyPause is the budget of the background: one name in so long.
const verifyPause = 2 * time.Millisecond

// expire makes the kernel forget a name, if that may have changed.
func (m *view) expire(dir uint64, name string) {
	if m.notifier.expires() {
		m.notifier.expire(dir, name)
		return
	}
	known, ok := m.nodes.child(dir, name)
	if !ok { // its first lookup may be under way. A notice about any name waits for that
		m.notifier.drop(dir, ".")
		known, ok = m.nodes.child(dir, name)
	}
	_, placed := m.invalidator.placed.LoadAndDelete(dirEntry{dir, name})
	if at := (node{m, dir}).path(); ok && !placed && at != "" && m.inodes.current(known.node) {
		ctx, stop := context.WithTimeout(m.serving, settleWait)
		defer stop()
		switch info, err := m.tree.Stat(ctx, names.Child(at, name), client.StatOptions{MaxAge: -1}); {
		case err == nil && inoOf(info) == m.inodes.number(known.node):
			return
		case err != nil && errnoOf(err) != syscall.ENOENT && (ctx.Err() != nil || !m.leased()):
			m.doubt(dir, name, nil)
			return
		}
	}
	m.notifier.drop(dir, name)
}

// doubt is for one of many names, of which few have changed. It calls expire only if that is cheap.
func (m *view) doubt(dir uint64, name string, expire func(dir uint64, name string)) {
	if m.notifier.expires() {
		expire(dir, name)
	} else if at := (node{m, dir}).path(); at != "" {
		m.invalidator.doubts.add(batch{paths: []string{names.Child(at, name)}})
	}
}

// verify checks names that are in doubt. It waits while the stream is down, because they may change until it is back.
func (m *view) verify(b batch) {
	for _, p := range b.paths {
		for time.Sleep(verifyPause); m.serving.Err() == nil && !m.trust.confirmed(m.trust.now()); {
			time.Sleep(forgetEvery)
		}
		if m.serving.Err() != nil {
			return
		}
		if dir, name, _ := m.find(p); dir != 0 {
			m.expire(dir, name)
		}
	}
}
