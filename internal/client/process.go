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

// Process asks the master or worker at addr, host:port, about itself. Secret values of properties are masked.
func (a *Admin) Process(ctx context.Context, addr string) (*clusterpb.ProcessDescription, error) {
	return clusterpb.NewProcessClient(a.toProcess("describe", addr)).Describe(ctx, &clusterpb.DescribeRequest{})
}

// CheckPorts has the master or worker at addr connect to some host:port of the cluster, or does so itself if addr is empty. closed says why that
// failed, by address. webPort is that of the process at addr; 0 if it has none for other hosts.
func (a *Admin) CheckPorts(ctx context.Context, addr string, targets []string) (closed map[string]string, webPort int, err error) {
	if addr == "" {
		network := a.conn.cfg.Network
		if timed, ok := network.(timeoutNetwork); ok { // it would hide that the network has TLS, which web ports lack
			network = timed.Network
		}
		return portcheck.Closed(ctx, network, targets), 0, nil
	}
	reply, err := clusterpb.NewProcessClient(a.toProcess("check ports", addr)).CheckPorts(ctx, &clusterpb.CheckPortsRequest{Addresses: targets})
	return reply.GetClosed(), int(reply.GetWebPort()), err
}

// SetLogLevel changes what the master or worker at addr logs, until it is started again. It returns the level before.
func (a *Admin) SetLogLevel(ctx context.Context, addr, level string) (was string, err error) {
	reply, err := clusterpb.NewProcessClient(a.toProcess("log level", addr)).SetLogLevel(ctx, &clusterpb.SetLogLevelRequest{Level: level})
	return reply.GetWas(), err
}

// toProcess calls one process, whatever it is.
func (a *Admin) toProcess(op, addr string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, processWithin)
		defer cancel()
		conn, err := a.conn.cfg.dial(addr) // those to masters would refuse a worker's certificate
		if err == nil {
			defer conn.Close()
			_, err = call(ctx, conn)
		}
		return struct{}{}, wire.FromStatus(op, addr, err)
	}
}

// ClearMetrics has the leading master count from 0 again what clients report.
func (a *Admin) ClearMetrics(ctx context.Context) error {
	return change(ctx, pb.NewMetricsMasterClientServiceClient(a.conn.toLeader("clear metrics", "/")).ClearMetrics, &pb.ClearMetricsPRequest{})
}

// ClearWorkerMetrics has the worker at addr, host:port, count from 0 again.
func (a *Admin) ClearWorkerMetrics(ctx context.Context, addr string) error {
	return change(ctx, pb.NewBlockWorkerClient(a.toProcess("clear metrics", addr)).ClearMetrics, &pb.ClearMetricsRequest{})
}

// HotFiles are the files that streams of the worker at addr, host:port, read most of lately: bytes by file id. What was read a
// minute ago counts half.
func (a *Admin) HotFiles(ctx context.Context, addr string) (map[int64]int64, error) {
	list, err := clusterpb.NewProcessClient(a.toProcess("hot files", addr)).HotFiles(ctx, &clusterpb.HotFilesRequest{})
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
func (a *Admin) FilePath(ctx context.Context, id int64) (string, error) {
	source, err := a.conn.Source(ctx, id)
	return source.GetPath(), err
}

// ConsoleLink asks the master at host:port for a link or, if master is empty, one after the other until one gives it. That needs no leader.
// The link opens the console of that master with the rights of the caller, once.
func (a *Admin) ConsoleLink(ctx context.Context, master string) (*clusterpb.ConsoleLink, error) {
	masters := a.conn.masters.callOrder()
	if master != "" {
		masters = []string{master}
	}
	var failure error
	var silent []string
	for _, addr := range masters {
		within, cancel := context.WithTimeout(ctx, anyMasterTimeout)
		link, err := clusterpb.NewConsoleClient(a.conn.toMaster(addr)).Login(within, &clusterpb.ConsoleLoginRequest{})
		cancel()
		if err == nil {
			return link, nil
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
	return nil, failure
}

// MountSessions lists the FUSE mounts, by host. It is for superusers.
func (a *Admin) MountSessions(ctx context.Context) ([]*clusterpb.MountSession, error) {
	list, err := clusterpb.NewConsoleClient(a.conn.toLeader("sessions", "/")).ListSessions(ctx, &clusterpb.ListSessionsRequest{})
	return list.GetSessions(), err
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
func (a *Admin) IssueAccessKey(ctx context.Context, user string) (AccessKey, error) {
	key := &clusterpb.AccessKey{Id: "GFS" + rand.Text()[:17], User: user, Secret: rand.Text()[:20] + rand.Text()[:20], CreatedMs: time.Now().UnixMilli()}
	req := &clusterpb.IssueAccessKeyRequest{Key: key, Operation: operationID()}
	_, err := clusterpb.NewAccessKeysClient(a.conn.toLeader("issue", user)).IssueAccessKey(ctx, req)
	if err != nil {
		return AccessKey{}, err
	}
	return accessKeyOf(key), nil
}

// AccessKeys lists all keys, by id.
func (a *Admin) AccessKeys(ctx context.Context) (keys []AccessKey, err error) {
	list, err := clusterpb.NewAccessKeysClient(a.conn.toLeader("list", "the access keys")).ListAccessKeys(ctx, &clusterpb.ListAccessKeysRequest{})
	for _, k := range list.GetKeys() {
		keys = append(keys, accessKeyOf(k))
	}
	return keys, err
}

// RevokeAccessKey removes a key.
func (a *Admin) RevokeAccessKey(ctx context.Context, id string) error {
	req := &clusterpb.AccessKeyRequest{Id: id, Operation: operationID()}
	return change(ctx, clusterpb.NewAccessKeysClient(a.conn.toLeader("revoke", id)).RevokeAccessKey, req)
}

// FindAccessKey gets a key with its secret. It needs the rights of a worker.
func (a *Admin) FindAccessKey(ctx context.Context, id string) (AccessKey, error) {
	k, err := clusterpb.NewAccessKeysClient(a.conn.toLeader("find", id)).FindAccessKey(ctx, &clusterpb.AccessKeyRequest{Id: id})
	return accessKeyOf(k), err
}
