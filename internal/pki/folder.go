package pki

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
)

// Folder is where a process finds its credentials. Others may replace the files while it runs.
type Folder struct {
	log  *slog.Logger
	find func() string // may be nil

	mu struct {
		sync.Mutex
		dir   string       // empty: the credentials are fixed
		files Files        // as last read, good or not
		good  *Credentials // the last that made sense, with all revocations that this process has heard of
	}
}

// Open reads a folder. log may be nil.
func Open(dir string, log *slog.Logger) (*Folder, error) {
	f := Empty(log)
	f.mu.dir = dir
	var err error
	if f.mu.files, err = Read(dir); err == nil {
		f.mu.good, err = f.mu.files.Parse()
	}
	if err != nil {
		return nil, fmt.Errorf("the certificates in %s: %w", dir, err)
	}
	return f, nil
}

// Empty is a folder without credentials, until [Folder.Follow] says where they are. log may be nil.
func Empty(log *slog.Logger) *Folder {
	f := &Folder{log: cmp.Or(log, slog.New(slog.DiscardHandler))}
	f.mu.good = &Credentials{}
	return f
}

// Follow takes the credentials from dir from now on. It need not exist yet.
func (f *Folder) Follow(dir string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.dir = dir
}

// Search has the folder follow the first directory that find returns. find is called now, and then by [Folder.Found].
func (f *Folder) Search(find func() string) {
	f.find = find
	f.Found()
}

// Found reports whether the search of [Folder.Search] has ended, if there is one.
func (f *Folder) Found() bool {
	if f.find != nil && f.Dir() == "" {
		f.Follow(f.find())
	}
	return f.find == nil || f.Dir() != ""
}

// Dir is where the credentials come from; empty if they are fixed.
func (f *Folder) Dir() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.dir
}

// Fixed is a folder in memory, whose files never change.
func Fixed(files Files) (f *Folder, err error) {
	f = Empty(nil)
	f.mu.good, err = files.Parse()
	return f, err
}

// Load returns the credentials that are in the folder now. While its files make no sense, as in the middle of a replacement, it
// returns the last that did.
func (f *Folder) Load() *Credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.dir == "" {
		return f.mu.good
	}
	files, err := Read(f.mu.dir)
	if maps.EqualFunc(files, f.mu.files, bytes.Equal) {
		return f.mu.good
	}
	f.mu.files = files
	var c *Credentials
	if err == nil {
		c, err = files.Parse()
	}
	if err == nil && c.Own == nil && f.mu.good.Own != nil {
		err = errors.New(KeyFile + " is gone")
	}
	if err != nil {
		f.log.Warn("cannot reload the certificates: the process goes on with those it has", "folder", f.mu.dir, "err", err)
		return f.mu.good
	}
	if c.Own != nil && (f.mu.good.Own == nil || !c.Own.Leaf.Equal(f.mu.good.Own.Leaf)) {
		f.log.Info("loaded a new certificate", "name", c.Name.String(), "until", stamp(c.Own.Leaf.NotAfter))
	}
	c.Revoked = c.Revoked.With(f.mu.good.Revoked)
	f.mu.good = c
	return c
}

// Revoke adds revocations. They hold from now on, and after a restart if the folder can be written. If it cannot, the masters tell
// them again.
func (f *Folder) Revoke(more Revoked) {
	f.Load()
	f.mu.Lock()
	defer f.mu.Unlock()
	c := *f.mu.good
	c.Revoked = c.Revoked.With(more)
	if text := c.Revoked.Encode(); !bytes.Equal(text, f.mu.good.Revoked.Encode()) {
		f.mu.good = &c
		if err := (Files{RevokedFile: text}).Write(f.mu.dir); err != nil {
			f.log.Debug("revocations are kept in memory only", "err", err)
		}
	}
}
