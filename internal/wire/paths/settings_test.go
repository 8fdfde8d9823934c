package paths

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

func text(s Settings, p string) string {
	e := s.Of(p)
	ttl := "-"
	if e.TTL != nil {
		ttl = fmt.Sprintf("%d by %s", e.TTL.GetTtlMs(), e.TTL.GetPath())
	}
	return fmt.Sprintf("%v%v ttl %s copies %d %v", e.Pinned, e.Media, ttl, e.CopiesMax, e.Properties)
}

func TestSettings(t *testing.T) {
	var s Settings
	set := func(p string, one *clusterpb.PathSettings, remove ...string) {
		t.Helper()
		var err error
		if s, _, err = s.With(&clusterpb.ChangeSettingsRequest{Path: p, Set: one, RemoveProperties: remove}); err != nil {
			t.Fatal(err)
		}
		packed, err := s.Encode()
		if err == nil {
			s, err = DecodeSettings(packed)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(wanted map[string]string) {
		t.Helper()
		for p, w := range wanted {
			if got := text(s, p); got != w {
				t.Errorf("%s: %s, want %s", p, got, w)
			}
		}
	}
	want(map[string]string{"/": "false[] ttl - copies 0 map[]"})
	set("/a", &clusterpb.PathSettings{Pinned: proto.Bool(true), Media: []string{"SSD"}, TtlMs: proto.Int64(5)})
	set("/a/b/", &clusterpb.PathSettings{Pinned: proto.Bool(false), TtlMs: proto.Int64(0), CopiesMax: proto.Int32(2), Properties: map[string]string{"k": "1", "l": "2"}})
	set("/", &clusterpb.PathSettings{Properties: map[string]string{"k": "0", "m": "3"}})
	want(map[string]string{
		"/a":     "true[SSD] ttl 5 by /a copies 0 map[k:0 m:3]",
		"/a/c/d": "true[SSD] ttl 5 by /a copies 0 map[k:0 m:3]",
		"/a/b/c": "false[] ttl 0 by /a/b copies 2 map[k:1 l:2 m:3]",
		"/ab":    "false[] ttl - copies 0 map[k:0 m:3]",
	})
	var moved bool
	if s, moved = s.Moved("/a", "/x/y"); !moved {
		t.Error("nothing moved")
	}
	want(map[string]string{"/a/b": "false[] ttl - copies 0 map[k:0 m:3]", "/x/y/b": "false[] ttl 0 by /x/y/b copies 2 map[k:1 l:2 m:3]"})
	set("/x", &clusterpb.PathSettings{Pinned: proto.Bool(false), TtlMs: proto.Int64(0), CopiesMax: proto.Int32(-1)}) // clears all below
	set("/x/y/b", nil, "k", "l")
	if list := s.List(); len(list) != 1 || list[0].GetPath() != "/" {
		t.Errorf("left are %v", list)
	}
	if _, moved = s.Moved("/x", ""); moved {
		t.Error("something of /x was left")
	}
	if s, moved = s.Moved("/", ""); !moved || s.Any() {
		t.Error("something is left")
	}
	for _, wrong := range []*clusterpb.ChangeSettingsRequest{
		{Path: "a"}, {Path: "/a", Set: &clusterpb.PathSettings{TtlMs: proto.Int64(-1)}}, {Path: "/a", Set: &clusterpb.PathSettings{TtlAction: 3}},
	} {
		if _, _, err := s.With(wrong); !errors.Is(err, syscall.EINVAL) {
			t.Errorf("%v: %v", wrong, err)
		}
	}
	if _, err := DecodeSettings([]byte("x")); err == nil {
		t.Error("nonsense was read")
	}
}

func TestFreed(t *testing.T) {
	s, _, err := Settings{}.With(&clusterpb.ChangeSettingsRequest{Path: "/a", Set: &clusterpb.PathSettings{TtlMs: proto.Int64(5)}})
	if err != nil {
		t.Fatal(err)
	}
	later, changed := s.Freed("/a", 7)
	if !changed || later.Of("/a/b").TTL.GetFreedUntil() != 7 || s.Of("/a").TTL.GetFreedUntil() != 0 {
		t.Errorf("%v, %v", later.List(), changed)
	}
	for p, until := range map[string]int64{"/a": 7, "/b": 9} {
		if _, changed := later.Freed(p, until); changed {
			t.Errorf("%s changed", p)
		}
	}
}

// Thousands of paths have room in one extended attribute, which takes 64 KiB.
func TestRoom(t *testing.T) {
	list := &clusterpb.PathSettingsList{}
	for i := range 3000 {
		list.Settings = append(list.Settings, &clusterpb.PathSettings{Path: fmt.Sprintf("/warehouse/%s/part-%05d", strings.Repeat("x", 20), i*7), TtlMs: proto.Int64(86400000), TtlAction: 2})
	}
	packed, err := SettingsFrom(list).Encode()
	if err != nil || len(packed) > 60<<10 {
		t.Errorf("%d bytes, %v", len(packed), err)
	}
}
