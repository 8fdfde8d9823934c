package client

import (
	"context"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"

	"google.golang.org/grpc"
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
	Failures                 []*clusterpb.JobFailure // the first ones

	TotalFiles, TotalBytes int64 // found so far
	Counted                bool  // there are no more

	Tasks []*clusterpb.JobTask // what each worker does for it
}

// Ended says whether nothing more will happen.
func (j Job) Ended() bool { return j.Status != "CREATED" && j.Status != "RUNNING" }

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
func (a *Admin) StartLoad(ctx context.Context, path string, o LoadOptions) (Job, error) {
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
	return callJobs(ctx, a, path, clusterpb.JobsClient.StartLoad, req)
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
func (a *Admin) StartCopy(ctx context.Context, src, dst string, o CopyOptions) (Job, error) {
	req := &clusterpb.StartCopyRequest{
		Path: src, Target: dst, Operation: randomID(), Move: o.Move, Files: int32(o.Files), Batch: int32(o.Batch), Bandwidth: o.Bandwidth,
		WriteType: int32(o.Type), DefaultWriteType: int32(o.Default), Umask: o.Umask, SyncIntervalMs: o.syncIntervalMs(),
	}
	return callJobs(ctx, a, src, clusterpb.JobsClient.StartCopy, req)
}

// PersistOptions say how a tree is persisted. Zero is what the masters think best.
type PersistOptions struct {
	Files     int   // at work at once
	Batch     int   // files in one order to a worker
	Bandwidth int64 // bytes a second
}

// StartPersist starts a job that writes the files at and below path to the under file system that are only cached.
func (a *Admin) StartPersist(ctx context.Context, path string, o PersistOptions) (Job, error) {
	req := &clusterpb.StartPersistRequest{Path: path, Operation: randomID(), Files: int32(o.Files), Batch: int32(o.Batch), Bandwidth: o.Bandwidth}
	return callJobs(ctx, a, path, clusterpb.JobsClient.StartPersist, req)
}

// Job tells how far a job is.
func (a *Admin) Job(ctx context.Context, id int64) (Job, error) {
	return callJobs(ctx, a, fmt.Sprint(id), clusterpb.JobsClient.GetJob, &clusterpb.GetJobRequest{Id: id})
}

// CancelJob ends a job. What it has done stays.
func (a *Admin) CancelJob(ctx context.Context, id int64) (Job, error) {
	return callJobs(ctx, a, fmt.Sprint(id), clusterpb.JobsClient.CancelJob, &clusterpb.CancelJobRequest{Id: id})
}

// Jobs lists the jobs that have not ended, and the last ones that have, oldest first.
func (a *Admin) Jobs(ctx context.Context) (jobs []Job, err error) {
	list, err := clusterpb.NewJobsClient(a.conn.toLeader("job", "/")).ListJobs(ctx, &clusterpb.ListJobsRequest{})
	for _, j := range list.GetJobs() {
		jobs = append(jobs, jobOf(j))
	}
	return jobs, err
}

func callJobs[Request any](ctx context.Context, a *Admin, path string, call func(clusterpb.JobsClient, context.Context, Request, ...grpc.CallOption) (*clusterpb.Job, error), req Request) (Job, error) {
	j, err := call(clusterpb.NewJobsClient(a.conn.toLeader("job", path)), ctx, req)
	return jobOf(j), err
}

func jobOf(j *clusterpb.Job) Job {
	return Job{
		ID: j.GetId(), Name: j.GetName(), Path: j.GetPath(), Target: j.GetTarget(), Description: j.GetDescription(), User: j.GetUser(),
		Created: millis(j.GetCreatedMs()), Changed: millis(j.GetChangedMs()), Status: j.GetStatus(), Reason: j.GetReason(),
		Files: j.GetFiles(), Bytes: j.GetBytes(), CachedFiles: j.GetCachedFiles(), CachedBytes: j.GetCachedBytes(), Failed: j.GetFailed(),
		TotalFiles: j.GetTotalFiles(), TotalBytes: j.GetTotalBytes(), Counted: j.GetCounted(), Failures: j.GetFailures(), Tasks: j.GetTasks(),
	}
}
