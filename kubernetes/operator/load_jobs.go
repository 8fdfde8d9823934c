package operator

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"
	"goosefs/roles/apply"
)

// loader is what a DataLoad needs of a cluster's masters.
type loader interface {
	apply.Loader
	Job(ctx context.Context, id int64) (client.Job, error)
	Mounts(ctx context.Context) ([]client.MountPoint, error)
}

// failedPrefix begins the entry of a target whose job could not be started.
const failedPrefix = "failed: "

// loadRun is one run of a DataLoad. Each target gets one job, however many rounds the run takes.
type loadRun struct {
	masters loader
	cluster plan.Cluster
	load    manifest.DataLoad
	// jobs has the number of each target's job, or why it has none, by path. It is stored as status.infos.
	jobs map[string]string
	say  func(format string, args ...any)

	running  bool     // a job has not ended
	failures []string // of the targets that will not be loaded
	waitsFor string   // why a target is tried again
}

// advance starts the jobs that are missing, and looks at the others.
func (r *loadRun) advance(ctx context.Context) {
	for _, target := range distinctTargets(r.load.Targets) {
		if err := r.advanceTarget(ctx, target); err != nil {
			r.waitsFor = fmt.Sprintf("%s: %s", target.Path, err)
		}
	}
}

// distinctTargets keeps one target of each path, with the most replicas.
func distinctTargets(targets []manifest.LoadTarget) (distinct []manifest.LoadTarget) {
	for _, t := range targets {
		if i := slices.IndexFunc(distinct, func(d manifest.LoadTarget) bool { return d.Path == t.Path }); i >= 0 {
			distinct[i].Replicas = max(distinct[i].Replicas, t.Replicas)
		} else {
			distinct = append(distinct, t)
		}
	}
	return distinct
}

func (r *loadRun) advanceTarget(ctx context.Context, target manifest.LoadTarget) error {
	if why, failed := strings.CutPrefix(r.jobs[target.Path], failedPrefix); failed {
		r.failures = append(r.failures, target.Path+": "+why)
		return nil
	}
	id, err := strconv.ParseInt(r.jobs[target.Path], 10, 64)
	if err != nil {
		return r.start(ctx, target)
	}
	job, err := r.masters.Job(ctx, id)
	switch {
	case errors.Is(err, syscall.ENOENT), err == nil && job.Path != path.Clean(target.Path): // the job was lost with the journal
		return r.start(ctx, target)
	case err != nil:
		return err
	case !job.Ended():
		r.running = true
	case job.Status != "COMPLETED":
		r.failures = append(r.failures, fmt.Sprintf("%s: job %d: %s: %s", target.Path, id, job.Status, job.Reason))
	}
	return nil
}

// start starts the job of a target. It returns only errors that may pass.
func (r *loadRun) start(ctx context.Context, target manifest.LoadTarget) error {
	mounts, err := r.masters.Mounts(ctx)
	if err != nil {
		return err
	}
	if at := r.cluster.MissingMount(mounts, path.Clean(target.Path)); at != "" { // the target would seem to be missing, or empty
		return fmt.Errorf("waits for the mount at %s: see the conditions of the Dataset", at)
	}
	job, err := apply.StartLoad(ctx, r.masters, r.load, target, r.say)
	switch {
	case err == nil:
		r.jobs[target.Path], r.running = strconv.FormatInt(job.ID, 10), true
	case isPermanent(err):
		r.jobs[target.Path] = failedPrefix + err.Error()
		r.failures = append(r.failures, target.Path+": "+err.Error())
	default:
		return err
	}
	return nil
}

// isPermanent reports whether the masters have refused a path, so that another attempt would fail too.
func isPermanent(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.ENOENT, syscall.ENOTDIR, syscall.ELOOP, syscall.ENAMETOOLONG, syscall.EINVAL, syscall.EACCES, syscall.EPERM}, errno)
}
