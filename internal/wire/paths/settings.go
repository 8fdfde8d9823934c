// Package paths has what users say about paths, in the forms that clients and masters share.
//
// [Settings] decide what holds for a path when something is set for it or for a directory above it: pins, times to live, numbers of
// copies, and properties of clients. A [Share] is the part of the cache that the files below a path get. list.go has the list of paths
// of a load, as a job stores it and as people save it.
package paths

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

// Settings are what is set for all paths. They do not change: each change gives others. The zero value has none.
type Settings struct {
	byPath map[string]*clusterpb.PathSettings
}

// Effective is what holds for one path. What is set for the nearest directory counts.
type Effective struct {
	Pinned     bool
	PinnedAt   string // the path that has the pin; empty unless Pinned
	Media      []string
	TTL        *clusterpb.PathSettings // whose time to live it is; nil: none is set. A time of 0 is for ever
	CopiesMin  int32                   // 0: none need be kept
	CopiesMax  int32                   // 0: nothing is set; negative: any number
	Properties map[string]string
}

// SettingsFrom reads a list as masters tell it.
func SettingsFrom(list *clusterpb.PathSettingsList) Settings {
	s := Settings{make(map[string]*clusterpb.PathSettings)}
	for _, one := range list.GetSettings() {
		s.byPath[one.GetPath()] = one
	}
	return s
}

// List is all that is set, by path.
func (s Settings) List() []*clusterpb.PathSettings {
	var list []*clusterpb.PathSettings
	for _, p := range slices.Sorted(maps.Keys(s.byPath)) {
		list = append(list, s.byPath[p])
	}
	return list
}

// mostBytes is how large the settings may be when they are read: they were packed.
const mostBytes = 16 << 20

// DecodeSettings reads what Encode wrote.
func DecodeSettings(packed []byte) (Settings, error) {
	if len(packed) == 0 {
		return Settings{}, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return Settings{}, err
	}
	plain, err := io.ReadAll(io.LimitReader(r, mostBytes))
	if err != nil {
		return Settings{}, err
	}
	var list clusterpb.PathSettingsList
	if err := proto.Unmarshal(plain, &list); err != nil {
		return Settings{}, err
	}
	return SettingsFrom(&list), nil
}

// Encode packs all settings; nil if there are none.
func (s Settings) Encode() ([]byte, error) {
	if len(s.byPath) == 0 {
		return nil, nil
	}
	plain, err := proto.Marshal(&clusterpb.PathSettingsList{Settings: s.List()})
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(plain)
	err = errors.Join(err, w.Close()) // which writes the rest
	return packed.Bytes(), err
}

// Any says whether anything is set for any path.
func (s Settings) Any() bool { return len(s.byPath) > 0 }

// AnyPinned says whether anything is pinned.
func (s Settings) AnyPinned() bool {
	for _, one := range s.byPath {
		if one.GetPinned() {
			return true
		}
	}
	return false
}

// Of is what holds for a clean path.
func (s Settings) Of(p string) (e Effective) {
	if len(s.byPath) == 0 {
		return e
	}
	for _, at := range chain(p) {
		one := s.byPath[at]
		if one == nil {
			continue
		}
		if one.Pinned != nil {
			e.Pinned, e.Media, e.PinnedAt = one.GetPinned(), one.GetMedia(), ""
			if e.Pinned {
				e.PinnedAt = at
			}
		}
		if one.TtlMs != nil {
			e.TTL = one
		}
		if one.CopiesMin != nil {
			e.CopiesMin = one.GetCopiesMin()
		}
		if one.CopiesMax != nil {
			e.CopiesMax = one.GetCopiesMax()
		}
		if len(one.GetProperties()) > 0 {
			e.Properties = maps.Clone(e.Properties)
			if e.Properties == nil {
				e.Properties = make(map[string]string)
			}
			maps.Copy(e.Properties, one.GetProperties())
		}
	}
	return e
}

// Quotas are those of a clean path and of the directories above it: each holds.
func (s Settings) Quotas(p string) (quotas []*clusterpb.PathSettings) {
	if len(s.byPath) == 0 {
		return nil
	}
	for _, at := range chain(p) {
		if one := s.byPath[at]; one.GetQuota() > 0 {
			quotas = append(quotas, one)
		}
	}
	return quotas
}

// chain is the path and the directories above it, from the root on.
func chain(p string) (all []string) {
	for ; p != "/" && p != "."; p = path.Dir(p) {
		all = append(all, p)
	}
	all = append(all, "/")
	slices.Reverse(all)
	return all
}

// With changes what is set for one path. A pin, a time to live and a number of copies replace those of all paths below.
func (s Settings) With(change *clusterpb.ChangeSettingsRequest) (Settings, *clusterpb.PathSettings, error) {
	return s.WithBy(change, Setter{})
}

// Setter is who changes settings.
type Setter struct {
	User string                 // empty: not known
	Owns func(path string) bool // reports whether the user may change the settings of a path; nil: of all
}

// SetterOf is the user who has set the time to live of a path; "" if that is not known.
func SetterOf(one *clusterpb.PathSettings) string {
	if by := one.GetTtlSetter(); by.GetTtlMs() == one.GetTtlMs() && by.GetTtlAction() == one.GetTtlAction() {
		return by.GetUser()
	}
	return ""
}

// WithBy is [Settings.With] for a user. The settings of paths below that the user does not own stay.
func (s Settings) WithBy(change *clusterpb.ChangeSettingsRequest, by Setter) (Settings, *clusterpb.PathSettings, error) {
	p, set := path.Clean(change.GetPath()), change.GetSet()
	switch {
	case !strings.HasPrefix(p, "/"):
		return s, nil, fmt.Errorf("%q is not a path: %w", change.GetPath(), syscall.EINVAL)
	case set.GetTtlMs() < 0:
		return s, nil, fmt.Errorf("a time to live of %d ms: %w", set.GetTtlMs(), syscall.EINVAL)
	case set.GetTtlAction() < 0 || set.GetTtlAction() > 2:
		return s, nil, fmt.Errorf("an action of number %d: %w", set.GetTtlAction(), syscall.EINVAL)
	case set.GetQuota() < 0:
		return s, nil, fmt.Errorf("a quota of %d bytes: %w", set.GetQuota(), syscall.EINVAL)
	case set.GetCopiesMin() < 0:
		return s, nil, fmt.Errorf("at least %d copies: %w", set.GetCopiesMin(), syscall.EINVAL)
	}
	s.byPath = maps.Clone(s.byPath)
	if s.byPath == nil {
		s.byPath = make(map[string]*clusterpb.PathSettings)
	}
	one := &clusterpb.PathSettings{}
	if old := s.byPath[p]; old != nil {
		one = proto.CloneOf(old)
	}
	one.Path = p
	for at, below := range s.byPath {
		if at != p && within(at, p) && (by.Owns == nil || by.Owns(at)) {
			below = proto.CloneOf(below)
			clearSet(below, set)
			s.put(at, below)
		}
	}
	clearSet(one, set)
	s.put(p, one)
	above := s.Of(p) // what holds without these settings of its own
	if set != nil && set.Pinned != nil && (set.GetPinned() != above.Pinned || set.GetPinned()) {
		one.Pinned, one.Media = set.Pinned, set.GetMedia()
	}
	if set != nil && set.TtlMs != nil && (set.GetTtlMs() > 0 || above.TTL != nil) {
		one.TtlMs, one.TtlAction = set.TtlMs, set.GetTtlAction()
		if by.User != "" {
			one.TtlSetter = &clusterpb.TtlSetter{User: by.User, TtlMs: set.GetTtlMs(), TtlAction: set.GetTtlAction()}
		}
	}
	if set != nil && set.CopiesMin != nil && (set.GetCopiesMin() > 0 || above.CopiesMin > 0) {
		one.CopiesMin = set.CopiesMin
	}
	if set != nil && set.CopiesMax != nil && (set.GetCopiesMax() > 0 || above.CopiesMax > 0) {
		one.CopiesMax = set.CopiesMax
	}
	if set != nil && set.Quota != nil {
		if one.Quota = set.Quota; set.GetQuota() == 0 {
			one.Quota = nil
		}
	}
	for name, value := range set.GetProperties() {
		if one.Properties == nil {
			one.Properties = make(map[string]string)
		}
		one.Properties[name] = value
	}
	for _, name := range change.GetRemoveProperties() {
		delete(one.Properties, name)
	}
	s.put(p, one)
	if now := s.Of(p); now.CopiesMax > 0 && now.CopiesMin > now.CopiesMax {
		return s, nil, fmt.Errorf("at most %d copies and at least %d contradict each other: %w", now.CopiesMax, now.CopiesMin, syscall.EINVAL)
	}
	return s, one, nil
}

// put keeps settings of a path, unless nothing is set.
func (s Settings) put(p string, one *clusterpb.PathSettings) {
	if one.Pinned == nil && one.TtlMs == nil && one.CopiesMin == nil && one.CopiesMax == nil && one.Quota == nil && len(one.GetProperties()) == 0 {
		delete(s.byPath, p)
		return
	}
	s.byPath[p] = one
}

// clearSet removes from one what set has.
func clearSet(one, set *clusterpb.PathSettings) {
	if set != nil && set.Pinned != nil {
		one.Pinned, one.Media = nil, nil
	}
	if set != nil && set.TtlMs != nil {
		one.TtlMs, one.TtlAction, one.FreedUntil, one.TtlSetter = nil, 0, 0, nil
	}
	if set != nil && set.CopiesMin != nil {
		one.CopiesMin = nil
	}
	if set != nil && set.CopiesMax != nil {
		one.CopiesMax = nil
	}
}

// Freed notes until when files below p were freed, as its time to live says.
func (s Settings) Freed(p string, until int64) (Settings, bool) {
	old := s.byPath[p]
	if old == nil || old.TtlMs == nil || old.GetFreedUntil() >= until {
		return s, false
	}
	s.byPath = maps.Clone(s.byPath)
	s.byPath[p] = proto.CloneOf(old)
	s.byPath[p].FreedUntil = until
	return s, true
}

// Moved has settings follow a path that is renamed. An empty dst is for one that was removed. It says whether anything
// changed.
func (s Settings) Moved(src, dst string) (Settings, bool) {
	moved := make(map[string]*clusterpb.PathSettings, len(s.byPath))
	changed := false
	for p, one := range s.byPath {
		switch {
		case !within(p, src):
			moved[p] = one
			continue
		case dst != "":
			one = proto.CloneOf(one)
			one.Path = path.Join(dst, strings.TrimPrefix(p, src))
			moved[one.Path] = one
		}
		changed = true
	}
	return Settings{moved}, changed
}

// within says whether p is dir or below it.
func within(p, dir string) bool {
	return p == dir || strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
}
