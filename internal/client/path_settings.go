package client

import (
	"context"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"

	"google.golang.org/protobuf/proto"
)

// PathSettings are what is set for all paths.
type PathSettings = paths.Settings

// SettingsChange is what to set for a path and all below it; nil leaves it as it is.
type SettingsChange struct {
	Pinned     *bool // whether workers keep what they have cached, whatever else needs room
	Media      []string
	TTL        *time.Duration // 0 for ever
	Action     *TTLAction     // at the end of TTL; TTLFree by default
	CopiesMin  *int           // workers that keep a block, which the masters see to; 0: none need to
	CopiesMax  *int           // workers that keep a block; negative: any number
	Quota      *int64         // bytes that files below the path may have together; 0: any number
	Properties map[string]string
	Remove     []string // properties
}

// Request is the change as masters take it.
func (c SettingsChange) Request(path string) *clusterpb.ChangeSettingsRequest {
	set := &clusterpb.PathSettings{Pinned: c.Pinned, Media: c.Media, Quota: c.Quota, Properties: c.Properties}
	if c.TTL != nil {
		set.TtlMs, set.TtlAction = proto.Int64(c.TTL.Milliseconds()), int32(TTLFree)
		if c.Action != nil {
			set.TtlAction = int32(*c.Action)
		}
	}
	if c.CopiesMin != nil {
		set.CopiesMin = proto.Int32(int32(*c.CopiesMin))
	}
	if c.CopiesMax != nil {
		set.CopiesMax = proto.Int32(int32(*c.CopiesMax))
	}
	req := &clusterpb.ChangeSettingsRequest{Path: path, Set: set, RemoveProperties: c.Remove}
	if c.Pinned == nil && c.TTL == nil && c.CopiesMin == nil && c.CopiesMax == nil && c.Quota == nil && len(c.Properties) == 0 {
		req.Set = nil
	}
	return req
}

// ChangeSettings changes what is set for a path.
func (f *FS) ChangeSettings(ctx context.Context, path string, c SettingsChange) error {
	return change(ctx, clusterpb.NewPathsClient(f.toLeader("set", path)).ChangeSettings, c.Request(path))
}

// PathSettings tells what is set for all paths.
func (f *FS) PathSettings(ctx context.Context) (PathSettings, error) {
	list, err := clusterpb.NewPathsClient(f.toLeader("settings", "/")).ListSettings(ctx, &clusterpb.ListSettingsRequest{})
	return paths.SettingsFrom(list), err
}
