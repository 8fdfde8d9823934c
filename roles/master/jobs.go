package master

import (
	"context"
	"time"

	"goosefs/internal/shares"
	"goosefs/metastore"
	"goosefs/roles/master/internal/jobs"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// newJobs makes the service that starts and runs jobs.
func (m *Master) newJobs() *jobs.Service {
	leader := jobsLeader{logLeader{m}}
	return jobs.New(jobs.Options{
		Store: m.store, Workers: m.registry, Rights: m.checker, Leader: leader, Paths: leader, Files: leader,
		StripeSize: m.options.StripeSize, PersistEvery: m.options.PersistEvery, Now: m.now, Log: m.log,
	})
}

// Loaded takes what a worker tells of an order to load, or to copy.
func (s *workersService) Loaded(_ context.Context, req *clusterpb.LoadedRequest) (*clusterpb.LoadedReply, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	return &clusterpb.LoadedReply{Stop: !s.jobs.Loaded(req)}, nil
}

// jobsLeader is all that package jobs gets of the master.
type jobsLeader struct{ logLeader }

func (l jobsLeader) Term() uint64 {
	role, _ := l.m.raft.Watch()
	return role.Term
}

func (l jobsLeader) HeaderOf(ctx context.Context) metastore.Header { return l.m.headOf(ctx, nil) }

func (l jobsLeader) ProposeNew(ctx context.Context, c jobs.Command) (*metastore.Result, error) {
	return l.m.propose(ctx, c)
}

func (l jobsLeader) Actor(ctx context.Context) string { return l.m.actor(ctx) }

func (l jobsLeader) ActFor(ctx context.Context, user string) context.Context {
	if l.m.options.Auth.Scheme == auth.NOSASL {
		return ctx
	}
	return actingFor(ctx, user)
}

func (l jobsLeader) AgeFor(p string, wantedMs *int64) time.Duration {
	return max(jobs.AnyAge, time.Duration(l.m.maxAgeFor(p, &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: wantedMs})))
}

func (jobsLeader) maxAge(age time.Duration) metasync.MaxAge {
	if age == jobs.AsKnown {
		return metasync.CachedOnly
	}
	return max(metasync.AnyAge, metasync.MaxAge(age))
}

func (l jobsLeader) Stat(ctx context.Context, p string, age time.Duration) (metastore.Resolution, error) {
	return l.m.metadata.Stat(ctx, p, l.maxAge(age))
}

func (l jobsLeader) List(ctx context.Context, p string, age time.Duration) (metastore.Resolution, error) {
	_, r, err := l.m.metadata.Prepare(ctx, p, l.maxAge(age))
	return r, err
}

func (l jobsLeader) LoadTree(ctx context.Context, p string, age time.Duration) error {
	_, err := l.m.metadata.LoadTree(ctx, p, l.maxAge(age))
	return err
}

func (jobsLeader) CheckName(op, p string) error { return nameable(op, p) }

func (l jobsLeader) ReadOnly(mount metastore.Mount) bool { return l.m.readOnly(mount) }

func (l jobsLeader) Source(mount metastore.Mount) (uri string, options map[string]string) {
	uri, options, _ = l.m.sources.forWorkers(mount)
	return uri, options
}

func (l jobsLeader) Shares() []shares.Share { return l.m.settings.shares() }

func (l jobsLeader) WriteTypeIn(dir string, otherwise pb.WritePType) pb.WritePType {
	return l.m.writeTypeIn(dir, otherwise)
}

func (l jobsLeader) files() *fileService { return &fileService{Master: l.m} }

func (l jobsLeader) MakeDirectories(ctx context.Context, p string, mode uint32, kind pb.WritePType) error {
	req := &pb.CreateDirectoryPRequest{Path: &p, Options: &pb.CreateDirectoryPOptions{
		Recursive: new(true), AllowExists: new(true), Mode: permissionsOf(mode), WriteType: &kind,
	}}
	if err := l.m.checker.Allow(ctx, req); err != nil {
		return err
	}
	_, err := l.files().CreateDirectory(ctx, req)
	return err
}

func (l jobsLeader) MakeSymlink(ctx context.Context, p, target string) error {
	req := &pb.CreateSymlinkPRequest{Link: &p, Options: &pb.CreateSymlinkPOptions{Target: &target, CreateParent: new(true)}}
	if err := l.m.checker.Allow(ctx, req); err != nil {
		return err
	}
	_, err := l.files().CreateSymlink(ctx, req)
	return err
}

func (l jobsLeader) Create(ctx context.Context, c metastore.CreateFile, o *pb.CreateFilePOptions) (*pb.FileInfo, error) {
	return l.files().createFile(ctx, c, o)
}

func (l jobsLeader) Complete(ctx context.Context, req *pb.CompleteFilePRequest) error {
	_, err := l.files().CompleteFile(ctx, req)
	return err
}

func (l jobsLeader) Delete(ctx context.Context, c metastore.Delete) error {
	return l.files().remove(ctx, c)
}

func (l jobsLeader) RemoveUnfinished(ctx context.Context, file int64) {
	l.m.removeUnfinished(ctx, file)
}

func (l jobsLeader) Persist(ctx context.Context, p string) error {
	r, err := l.m.store.Resolve(p)
	if err == nil {
		err = persistable(r)
	}
	if err == nil {
		err = l.m.schedule(ctx, l.Header(), r, 0)
	}
	if err != nil {
		return err
	}
	return l.m.checker.Conceal(ctx, l.m.withLog(func(log *writeback.Log) error { return log.AwaitFile(ctx, r.Inode.ID) }))
}
