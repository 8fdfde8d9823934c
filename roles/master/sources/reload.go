package sources

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// SetOptions changes the options of all under file systems, if those that are in use accept them. Calls that run finish with the
// old ones. It says whether the options are different.
func (s *Pool) SetOptions(options map[string]string) (changed bool, err error) {
	s.mu.Lock()
	same, inUse := maps.Equal(s.mu.options, options), slices.Collect(maps.Values(s.mu.byMount))
	s.mu.Unlock()
	if same {
		return false, nil
	}
	for _, src := range inUse {
		if err := s.try(src, options); err != nil {
			return false, fmt.Errorf("the under file system of %s does not accept the new options: %w", src.mount.Path, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.options = options
	for id, old := range s.mu.byMount {
		src := s.Unpooled(old.stored)
		s.mu.byMount[id] = src
		old.next.Store(src)
		old.Close()
	}
	return true, nil
}

// try opens the under file system with other options, and closes it. A local folder has none, and could keep the caller waiting.
func (s *Pool) try(src *Source, options map[string]string) error {
	if _, local := LocalFolder(src.mount.UFS); local || src.Locked != nil {
		return nil
	}
	u, _, err := s.open(src.mount.UFS, Merged(options, src.mount.Options))
	if c, ok := u.(io.Closer); ok && err == nil {
		c.Close()
	}
	return err
}
