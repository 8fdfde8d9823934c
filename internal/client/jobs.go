package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/internal/wire/pb"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// Job is work on a tree that the masters do, whichever of them leads.
type Job struct {
	ID          int64
	Name        string // of what it does: Load, Migrate, Move or Persist
	Path        string
	Target      string // path of the copy, if it makes one
	Description string
	User        string
	Created     time.Time
	Changed     time.Time
	Status      string // CREATED, RUNNING, COMPLETED, FAILED or CANCELED
	Reason      string // why it failed

	Files, Bytes             int64 // that it cached, or copied
	CachedFiles, CachedBytes int64 // that were cached, or copied, before
	Failed                   int64
	Failures                 []JobFailure // the first ones

	TotalFiles, TotalBytes int64 // found so far
	Counted                bool  // there are no more

	Tasks []JobTask // what each worker does for it
}

// Ended says whether nothing more will happen.
func (j Job) Ended() bool { return j.Status != "CREATED" && j.Status != "RUNNING" }

// JobFailure is a file that a job could not do.
type JobFailure struct{ Path, Reason string }

// JobTask is what a worker did for a job.
type JobTask struct {
	Worker        string // host
	Pieces, Bytes int64  // that are done
	Pending       int64  // pieces that it has yet to do
}

// LoadOptions say how a tree is loaded. Zero is what the masters think best.
type LoadOptions struct {
	StatOptions
	Replicas     int   // workers that are to hold each file
	Files        int   // at work at once
	Batch        int   // files in one order to a worker
	Bandwidth    int64 // bytes a second
	OverCapacity bool  // go on if there is more than the workers can hold
	Atomic       bool  // the first failure ends the job
	Expires      time.Duration
	Only         *LoadSelection // nil: all files, on any workers
}

// LoadSelection narrows a load.
type LoadSelection struct {
	Paths []string // absolute, at or below the load's path; none: all. E2BIG says that they are too many for one job
	Hosts []string // of the workers that are to hold the files; none: any
}

// StartLoad starts a job that caches the files at and below a path.
func (f *FS) StartLoad(ctx context.Context, path string, o LoadOptions) (Job, error) {
	req := &clusterpb.StartLoadRequest{
		Path: path, Operation: randomID(), Replicas: int32(o.Replicas), Files: int32(o.Files), Batch: int32(o.Batch), Bandwidth: o.Bandwidth,
		OverCapacity: o.OverCapacity, Atomic: o.Atomic, ExpiresMs: o.Expires.Milliseconds(), SyncIntervalMs: o.syncIntervalMs(),
	}
	if o.Only != nil {
		req.Path, req.Selection = "", &clusterpb.LoadSelection{Path: path, Hosts: o.Only.Hosts}
	}
	if o.Only != nil && len(o.Only.Paths) > 0 {
		var err error
		if req.Selection.List, err = paths.EncodeList(paths.Normalize(o.Only.Paths)); err != nil {
			return Job{}, fmt.Errorf("%w: %w", &fs.PathError{Op: "load", Path: path, Err: syscall.E2BIG}, err)
		}
	}
	return callJobs(ctx, f, path, clusterpb.JobsClient.StartLoad, req)
}

// CopyOptions say how a tree is copied. Zero is what the masters think best.
type CopyOptions struct {
	StatOptions
	Move      bool      // remove what was copied, when all is
	Files     int       // at work at once
	Batch     int       // files in one order to a worker
	Bandwidth int64     // bytes a second
	Type      WriteType // of the copies; by default as the namespace that each is in says
	Default   WriteType // of those in no namespace that says anything; MustCache by default
	Umask     uint32    // permission bits that the copies do not get
}

// StartCopy starts a job that copies what is at src to dst, or moves it there.
func (f *FS) StartCopy(ctx context.Context, src, dst string, o CopyOptions) (Job, error) {
	req := &clusterpb.StartCopyRequest{
		Path: src, Target: dst, Operation: randomID(), Move: o.Move, Files: int32(o.Files), Batch: int32(o.Batch), Bandwidth: o.Bandwidth,
		WriteType: int32(o.Type), DefaultWriteType: int32(o.Default), Umask: o.Umask, SyncIntervalMs: o.syncIntervalMs(),
	}
	return callJobs(ctx, f, src, clusterpb.JobsClient.StartCopy, req)
}

// PersistOptions say how a tree is persisted. Zero is what the masters think best.
type PersistOptions struct {
	Files     int   // at work at once
	Batch     int   // files in one order to a worker
	Bandwidth int64 // bytes a second
}

// StartPersist starts a job that writes the files at and below path to the under file system that are only cached.
func (f *FS) StartPersist(ctx context.Context, path string, o PersistOptions) (Job, error) {
	req := &clusterpb.StartPersistRequest{Path: path, Operation: randomID(), Files: int32(o.Files), Batch: int32(o.Batch), Bandwidth: o.Bandwidth}
	return callJobs(ctx, f, path, clusterpb.JobsClient.StartPersist, req)
}

// Job tells how far a job is.
func (f *FS) Job(ctx context.Context, id int64) (Job, error) {
	return callJobs(ctx, f, fmt.Sprint(id), clusterpb.JobsClient.GetJob, &clusterpb.GetJobRequest{Id: id})
}

// CancelJob ends a job. What it has done stays.
func (f *FS) CancelJob(ctx context.Context, id int64) (Job, error) {
	return callJobs(ctx, f, fmt.Sprint(id), clusterpb.JobsClient.CancelJob, &clusterpb.CancelJobRequest{Id: id})
}

// Jobs lists the jobs that have not ended, and the last ones that have, oldest first.
func (f *FS) Jobs(ctx context.Context) (jobs []Job, err error) {
	list, err := clusterpb.NewJobsClient(f.toLeader("job", "/")).ListJobs(ctx, &clusterpb.ListJobsRequest{})
	for _, j := range list.GetJobs() {
		jobs = append(jobs, jobOf(j))
	}
	return jobs, err
}

func callJobs[Request any](ctx context.Context, f *FS, path string, call func(clusterpb.JobsClient, context.Context, Request, ...grpc.CallOption) (*clusterpb.Job, error), req Request) (Job, error) {
	j, err := call(clusterpb.NewJobsClient(f.toLeader("job", path)), ctx, req)
	return jobOf(j), err
}

func jobOf(j *clusterpb.Job) Job {
	job := Job{
		ID: j.GetId(), Name: j.GetName(), Path: j.GetPath(), Target: j.GetTarget(), Description: j.GetDescription(), User: j.GetUser(),
		Created: millis(j.GetCreatedMs()), Changed: millis(j.GetChangedMs()), Status: j.GetStatus(), Reason: j.GetReason(),
		Files: j.GetFiles(), Bytes: j.GetBytes(), CachedFiles: j.GetCachedFiles(), CachedBytes: j.GetCachedBytes(), Failed: j.GetFailed(),
		TotalFiles: j.GetTotalFiles(), TotalBytes: j.GetTotalBytes(), Counted: j.GetCounted(),
	}
	for _, f := range j.GetFailures() {
		job.Failures = append(job.Failures, JobFailure{Path: f.GetPath(), Reason: f.GetReason()})
	}
	for _, t := range j.GetTasks() {
		job.Tasks = append(job.Tasks, JobTask{Worker: t.GetWorker(), Pieces: t.GetPieces(), Bytes: t.GetBytes(), Pending: t.GetPending()})
	}
	return job
}

const (
	loadPiece = 16 << 20 // how much of a block one call to a worker loads: progress is seen at this grain
	loadCalls = 4        // at once, for one file

	loadChecks = 4 // how often the masters are asked whether all of it is there
)

// Load has the workers fetch the whole file that info describes. progress, if not nil, is told how many more bytes
// are there, from several goroutines. Loading again what is there is quick. When Load returns, the masters that can be
// reached have been told of what is cached now. It fails with ENOSPC if the caches do not take all of the file, or do not
// keep it to the end.
func (f *FS) Load(ctx context.Context, info Info, progress func(bytes int64)) error {
	x := f.OpenInfo(info)
	defer x.Close()
	group, within := errgroup.WithContext(ctx)
	group.SetLimit(loadCalls)
	for off := int64(0); off < info.Length && within.Err() == nil; {
		block := x.block(off)
		piece := min(loadPiece, block.Offset+block.Length-off)
		at := off - block.Offset
		group.Go(func() error {
			err := x.load(within, block, at, piece)
			if err == nil && progress != nil {
				progress(piece)
			}
			return err
		})
		off += piece
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if ctx.Err() != nil || info.Length <= loadPiece {
		return ctx.Err()
	}
	return f.checkStillCached(ctx, info)
}

// checkStillCached says whether what was loaded piece by piece is still there at the end: what came first may have had to go for
// what came last. A master that the workers have not reached yet is asked again.
func (f *FS) checkStillCached(ctx context.Context, info Info) error {
	var now Info
	for tries := 0; tries < loadChecks; tries++ {
		if tries > 0 {
			sleep(ctx, f.cfg.RetryPauseMax)
		}
		var err error
		if now, err = f.Stat(ctx, info.Path, StatOptions{}); err != nil || now.ID != info.ID || now.Percent >= 100 {
			return err
		}
	}
	return &textError{
		text: fmt.Sprintf("only %d%% of %s stayed in the cache: the workers do not have enough free space for the whole file", now.Percent, info.Path),
		at:   &fs.PathError{Op: "load", Path: info.Path, Err: syscall.ENOSPC},
	}
}

// textError is an error with words for people, and operation, path and errno for programs.
type textError struct {
	text string
	at   *fs.PathError
}

func (e *textError) Error() string { return e.text }
func (e *textError) Unwrap() error { return e.at }

// load has one worker fetch n bytes of the block from off.
func (x *File) load(ctx context.Context, block Block, off, n int64) error {
	req := &pb.SyncCacheRequest{BlockId: &block.ID, Offset: proto.Int64(off), Length: proto.Int64(n)}
	var full error // the answer of a worker that has no room: that others have is no help, for they are not asked when it is read
	err := x.callWorker(ctx, "load", block, func() int64 { return off }, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewBlockWorkerClient(conn).SyncCache(ctx, req)
		if answer := wire.FromStatus("load", x.info.Path, err); errors.Is(answer, syscall.ENOSPC) {
			full, err = answer, nil
		}
		return err
	})
	return cmp.Or(full, err)
}

// LoadTree has the masters look at all that is below a directory at once, if its under file system lists a tree as fast as a
// directory. Listings with a negative MaxAge then tell what was found. It is false if each directory is to be looked at.
func (f *FS) LoadTree(ctx context.Context, path string, o StatOptions) (loaded bool, err error) {
	req := &clusterpb.LoadTreeRequest{Path: path, SyncIntervalMs: o.syncIntervalMs()}
	reply, err := clusterpb.NewClusterClient(f.toLeader("list", path)).LoadTree(ctx, req)
	return reply.GetLoaded(), err
}
