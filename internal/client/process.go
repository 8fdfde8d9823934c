package client

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/internal/wire/portcheck"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// processWithin is how long one process may take to answer about itself.
const processWithin = 5 * time.Second

// Process is what a master or worker says of itself.
type Process struct {
	Properties []Property // by name; secret values are masked
	LogLevel   string
	Host       []byte // JSON of what it finds on its host, see package hostcheck
}

// Property is a property of a process's configuration.
type Property struct{ Name, Value, Source string }

// Process asks the master or worker at addr, host:port, about itself.
func (f *FS) Process(ctx context.Context, addr string) (Process, error) {
	d, err := clusterpb.NewProcessClient(f.toProcess("describe", addr)).Describe(ctx, &clusterpb.DescribeRequest{})
	p := Process{LogLevel: d.GetLogLevel(), Host: d.GetHost()}
	for _, x := range d.GetProperties() {
		p.Properties = append(p.Properties, Property{x.GetName(), x.GetValue(), x.GetSource()})
	}
	return p, err
}

// CheckPorts has the master or worker at addr connect to some host:port of the cluster, or does so itself if addr is empty. closed says why that
// failed, by address. webPort is that of the process at addr; 0 if it has none for other hosts.
func (f *FS) CheckPorts(ctx context.Context, addr string, targets []string) (closed map[string]string, webPort int, err error) {
	if addr == "" {
		network := f.cfg.Network
		if timed, ok := network.(timeoutNetwork); ok { // it would hide that the network has TLS, which web ports lack
			network = timed.Network
		}
		return portcheck.Closed(ctx, network, targets), 0, nil
	}
	reply, err := clusterpb.NewProcessClient(f.toProcess("check ports", addr)).CheckPorts(ctx, &clusterpb.CheckPortsRequest{Addresses: targets})
	return reply.GetClosed(), int(reply.GetWebPort()), err
}

// SetLogLevel changes what the master or worker at addr logs, until it is started again. It returns the level before.
func (f *FS) SetLogLevel(ctx context.Context, addr, level string) (was string, err error) {
	reply, err := clusterpb.NewProcessClient(f.toProcess("log level", addr)).SetLogLevel(ctx, &clusterpb.SetLogLevelRequest{Level: level})
	return reply.GetWas(), err
}

// toProcess calls one process, whatever it is.
func (f *FS) toProcess(op, addr string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, processWithin)
		defer cancel()
		conn, err := f.cfg.dial(addr) // those to masters would refuse a worker's certificate
		if err == nil {
			defer conn.Close()
			_, err = call(ctx, conn)
		}
		return struct{}{}, wire.FromStatus(op, addr, err)
	}
}

// ClearMetrics has the leading master count from 0 again what clients report.
func (f *FS) ClearMetrics(ctx context.Context) error {
	return change(ctx, pb.NewMetricsMasterClientServiceClient(f.toLeader("clear metrics", "/")).ClearMetrics, &pb.ClearMetricsPRequest{})
}

// ClearWorkerMetrics has the worker at addr, host:port, count from 0 again.
func (f *FS) ClearWorkerMetrics(ctx context.Context, addr string) error {
	return change(ctx, pb.NewBlockWorkerClient(f.toProcess("clear metrics", addr)).ClearMetrics, &pb.ClearMetricsRequest{})
}

// HotFiles are the files that streams of the worker at addr, host:port, read most of lately: bytes by file id. What was read a
// minute ago counts half.
func (f *FS) HotFiles(ctx context.Context, addr string) (map[int64]int64, error) {
	list, err := clusterpb.NewProcessClient(f.toProcess("hot files", addr)).HotFiles(ctx, &clusterpb.HotFilesRequest{})
	if err != nil {
		return nil, err
	}
	hot := make(map[int64]int64)
	for _, one := range list.GetFiles() {
		hot[one.GetFileId()] = one.GetBytes()
	}
	return hot, nil
}

// FilePath is where the file with an id is.
func (f *FS) FilePath(ctx context.Context, id int64) (string, error) {
	source, err := f.Source(ctx, id)
	return source.GetPath(), err
}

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

// AccessKey lets a client of the S3 proxy act as a user.
type AccessKey struct {
	ID, User string
	Secret   string // empty in a list
	Created  time.Time
}

func accessKeyOf(k *clusterpb.AccessKey) AccessKey {
	return AccessKey{k.GetId(), k.GetUser(), k.GetSecret(), millis(k.GetCreatedMs())}
}

// IssueAccessKey makes a new key for a user. Its id and its secret are as long as those of S3.
func (f *FS) IssueAccessKey(ctx context.Context, user string) (AccessKey, error) {
	key := &clusterpb.AccessKey{Id: "GFS" + rand.Text()[:17], User: user, Secret: rand.Text()[:20] + rand.Text()[:20], CreatedMs: time.Now().UnixMilli()}
	req := &clusterpb.IssueAccessKeyRequest{Key: key, Operation: operationID()}
	_, err := clusterpb.NewAccessKeysClient(f.toLeader("issue", user)).IssueAccessKey(ctx, req)
	if err != nil {
		return AccessKey{}, err
	}
	return accessKeyOf(key), nil
}

// AccessKeys lists all keys, by id.
func (f *FS) AccessKeys(ctx context.Context) (keys []AccessKey, err error) {
	list, err := clusterpb.NewAccessKeysClient(f.toLeader("list", "the access keys")).ListAccessKeys(ctx, &clusterpb.ListAccessKeysRequest{})
	for _, k := range list.GetKeys() {
		keys = append(keys, accessKeyOf(k))
	}
	return keys, err
}

// RevokeAccessKey removes a key.
func (f *FS) RevokeAccessKey(ctx context.Context, id string) error {
	req := &clusterpb.AccessKeyRequest{Id: id, Operation: operationID()}
	return change(ctx, clusterpb.NewAccessKeysClient(f.toLeader("revoke", id)).RevokeAccessKey, req)
}

// FindAccessKey gets a key with its secret. It needs the rights of a worker.
func (f *FS) FindAccessKey(ctx context.Context, id string) (AccessKey, error) {
	k, err := clusterpb.NewAccessKeysClient(f.toLeader("find", id)).FindAccessKey(ctx, &clusterpb.AccessKeyRequest{Id: id})
	return accessKeyOf(k), err
}
