package client

import (
	"context"
	"strings"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ConsoleLink opens the console of one master with the rights of a user, once.
type ConsoleLink struct {
	URL   string
	User  string
	Valid time.Duration
}

// ConsoleLink asks the master at host:port for a link or, if master is empty, one after the other until one gives it. That needs no leader.
func (f *FS) ConsoleLink(ctx context.Context, master string) (ConsoleLink, error) {
	masters := f.masters.callOrder()
	if master != "" {
		masters = []string{master}
	}
	var failure error
	var silent []string
	for _, addr := range masters {
		within, cancel := context.WithTimeout(ctx, anyMasterTimeout)
		link, err := clusterpb.NewConsoleClient(f.toMaster(addr)).Login(within, &clusterpb.ConsoleLoginRequest{})
		cancel()
		if err == nil {
			return ConsoleLink{link.GetUrl(), link.GetUser(), time.Duration(link.GetValidMs()) * time.Millisecond}, nil
		}
		if wire.Unreached(err) || status.Code(err) == codes.DeadlineExceeded {
			silent = append(silent, addr+" ("+wire.Reason(err)+")")
		} else { // a refusal explains more
			failure = wire.FromStatus("console", addr, err)
		}
	}
	if failure == nil {
		failure = wire.FromStatus("console", "/", status.Error(codes.Unavailable, "No master answers at "+strings.Join(silent, ", ")+". Start one, or check the network."))
	}
	return ConsoleLink{}, failure
}

// PageOptions choose a part of a directory.
type PageOptions struct {
	StatOptions
	After  string // the first entries behind this name
	Before string // or the last ones before this name
	Most   int    // up to 1000; with 0 the call only tells whether the caller may list the path
}

// PageEntry is an entry of a directory, without its blocks and its place in the under file system.
type PageEntry struct {
	Info
	// Of a directory: the files below it that the masters know, and that the caller may list. The masters count only so many.
	Files, Bytes, Cached int64
	Partial              bool // there may be more
}

// ListPage describes a path and, if that is a directory, lists a part of it by name. Unlike those of [FS.List], two pages need not be of
// the same instant.
func (f *FS) ListPage(ctx context.Context, path string, o PageOptions) (info Info, entries []PageEntry, err error) {
	req := &clusterpb.ListPageRequest{Path: path, After: []byte(o.After), Before: []byte(o.Before), Most: int32(o.Most), SyncIntervalMs: o.syncIntervalMs()}
	page, err := clusterpb.NewConsoleClient(f.toLeader("list", path)).ListPage(ctx, req)
	if err != nil {
		return Info{}, nil, err
	}
	for _, e := range page.GetEntries() {
		entries = append(entries, PageEntry{infoOf(e.GetInfo()), e.GetFiles(), e.GetBytes(), e.GetCached(), e.GetPartial()})
	}
	return infoOf(page.GetInfo()), entries, nil
}

// MountSession is a FUSE mount as the leader knows it.
type MountSession struct {
	Host           string
	Point, Release string // empty unless the mount has called [FS.Introduce]
	Connected      bool   // false: the leader waits for it to come back
	OpenFiles      int64
}

// Introduce has the sessions of this client tell the leader where they are mounted, and the release of their program.
func (f *FS) Introduce(point, release string) {
	text := func(s string) string { return strings.ToValidUTF8(s, "?") } // else the report could not be sent
	f.mount.Store(&MountSession{Host: text(f.cfg.Host), Point: text(point), Release: text(release)})
}

// MountSessions lists the FUSE mounts, by host. It is for superusers.
func (f *FS) MountSessions(ctx context.Context) (sessions []MountSession, err error) {
	list, err := clusterpb.NewConsoleClient(f.toLeader("sessions", "/")).ListSessions(ctx, &clusterpb.ListSessionsRequest{})
	for _, s := range list.GetSessions() {
		sessions = append(sessions, MountSession{s.GetHost(), s.GetPoint(), s.GetRelease(), s.GetConnected(), s.GetOpenFiles()})
	}
	return sessions, err
}
