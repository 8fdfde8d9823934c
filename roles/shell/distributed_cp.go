package shell

import (
	"context"
	"fmt"
	"path"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

func distributedCpVerb() verb {
	return verb{
		name: "distributedCp", args: "[--active-jobs <n>] [--batch-size <n>] [--bandwidth <size>] [-dryrun] [--detach] <src> <dst>",
		summary: "have the workers copy a file, or a directory and everything in it, as a job",
		about: "dst is the name of the copy itself; a file goes into dst if that is a directory. The masters keep the job: it goes on when a " +
			"master or a worker ends, and when this command does. Nobody sees a file before all of it is copied. If some fail, run the " +
			"command again: what is copied is not copied twice, and other files at dst are never replaced.",
		examples: []string{"goosefs fs distributedCp /data /backup/data", "goosefs fs distributedCp --bandwidth 100MB --detach /data /backup/data"},
		flags:    copyFlags,
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error { return copyAsJobs(ctx, s, false) },
	}
}

// copyFlags are those of commands that copy by a job.
func copyFlags() []cli.Flag {
	return append(jobFlags("copy"),
		dryRunFlag("copied"),
		toggle("detach", "print the job's number and do not wait for it"))
}

// copyAsJobs has what the first argument stands for copied, or moved, to the second.
func copyAsJobs(ctx context.Context, s *session, move bool) error {
	o, err := copyOptions(s, move)
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	sources, err := expand(ctx, c, s.arg(0))
	if err != nil {
		return err
	}
	dst, err := cleanPath(s.arg(1))
	if err != nil {
		return err
	}
	return s.forAll(sources, func(src string) error {
		to := dst
		if len(sources) > 1 {
			to = join(dst, path.Base(src))
		}
		return copyAsJob(ctx, s, c, src, to, o)
	})
}

// copyOptions reads the flags.
func copyOptions(s *session, move bool) (o client.CopyOptions, err error) {
	if o.StatOptions, err = s.fresh(false); err != nil {
		return o, err
	}
	if o.Files, o.Batch, o.Bandwidth, err = s.jobLimits(); err != nil {
		return o, err
	}
	if !move {
		rule, err := s.copying()
		if err != nil {
			return o, err
		}
		o.Umask = rule.Umask
	}
	w, err := s.writingBy(0)
	o.Move, o.Type, o.Default = move, w.named, w.otherwise
	return o, err
}

func copyAsJob(ctx context.Context, s *session, c cluster, src, dst string, o client.CopyOptions) error {
	doing, done := "Copying", "copied"
	if o.Move {
		doing, done = "Moving", "moved"
	}
	if s.flags.Bool("dryrun") {
		t, err := countTree(ctx, s, src, o.StatOptions)
		if err != nil {
			return err
		}
		return s.sayf("%s: %d files, %s would be %s to %s\n", s.name(src), t.files, cmdline.HumanSize(t.bytes), done, s.name(dst))
	}
	if o.Move {
		err := c.Rename(wire.WithLinkScope(ctx, src), src, dst)
		if err == nil {
			return s.sayf("Renamed %s to %s\n", s.name(src), s.name(dst))
		}
		if errnoOf(err) != syscall.EXDEV {
			return err
		}
	}
	job, err := c.StartCopy(ctx, src, dst, o)
	if err != nil {
		return err
	}
	if s.flags.Bool("detach") {
		return s.sayf("Job %d: %s %s to %s; goosefs job stat %d shows how far it is\n", job.ID, doing, s.name(job.Path), s.name(job.Target), job.ID)
	}
	if err := s.sayf("Allow up to %d active jobs\n%s %s to %s\n", o.Files, doing, s.name(src), s.name(job.Target)); err != nil {
		return err
	}
	if job, err = s.watchJob(ctx, c, job); err != nil {
		return err
	}
	return copyEnded(s, job, done)
}

// copyEnded says what came of a copy, or a move, as GooseFS does, and which files failed.
func copyEnded(s *session, job client.Job, done string) error {
	failed := func(why string) error {
		return faultf("copy", job.Path, syscall.EIO, "Failed to complete copying %s to %s: %s", job.Path, job.Target, why)
	}
	s.reportFailures(job, "copying")
	switch {
	case job.Status == "CANCELED":
		return faultf("copy", job.Path, syscall.EIO, "Job %d was canceled after %d files, %s", job.ID, job.Files, cmdline.HumanSize(job.Bytes))
	case job.Status == "FAILED":
		return failed(job.Reason)
	case job.Failed > 0:
		return failed(fmt.Sprintf("%d of %d files failed", job.Failed, job.Failed+job.Files+job.CachedFiles))
	}
	return s.sayf("Successfully %s %s to %s after 1 attempts\n%d files, %s copied; %d files were copied before\n",
		done, s.name(job.Path), s.name(job.Target), job.Files, cmdline.HumanSize(job.Bytes), job.CachedFiles)
}

func distributedMvVerb() verb {
	return verb{
		name: "distributedMv", args: "[--active-jobs <n>] [--batch-size <n>] [--bandwidth <size>] [-dryrun] [--detach] <src> <dst>",
		summary: "move a file or directory, to another mount by a job",
		about: "Within one mount this is a rename, as by mv. Otherwise the workers copy all files, as for distributedCp, and src is removed " +
			"when all of it is copied. If a file fails, src stays; run the command again to go on.",
		examples: []string{"goosefs fs distributedMv /data/old /archive/old"},
		flags:    copyFlags,
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error { return copyAsJobs(ctx, s, true) },
	}
}
