package shell

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

const (
	persistTimeout = 20 * time.Minute
	persistPoll    = 100 * time.Millisecond
	persistPollMax = 2 * time.Second
)

func persistVerb() verb {
	return verb{
		name: "persist", args: "[-p <n>] [-t <ms>] [-w <ms>] [--active-jobs <n>] [--batch-size <n>] [--bandwidth <size>] [--dryrun] <path> ...",
		summary: "write files that are only cached to the under file system, and wait until it is done",
		about: "For a directory, this includes all files below it. Persisted files are skipped. With --active-jobs, --batch-size or " +
			"--bandwidth the masters do it as a job, which is faster for many files.",
		examples: []string{"goosefs fs persist /data", "goosefs fs persist -p 16 -t 60000 '/logs/*'", "goosefs fs persist --active-jobs 1000 /data"},
		flags: func() []cli.Flag {
			return append(jobFlags("persist"),
				&cli.IntFlag{Name: "p", Aliases: []string{"parallelism"}, Usage: "number of files to wait for in parallel", Value: 4},
				&cli.Int64Flag{Name: "t", Aliases: []string{"timeout"}, Usage: "how long to wait for one file, in ms", Value: persistTimeout.Milliseconds()},
				&cli.Int64Flag{Name: "w", Aliases: []string{"wait"}, Usage: "delay before each file is started, in ms"},
				dryRunFlag("persisted"))
		},
		min: 1, max: -1,
		run: runPersist,
	}
}

func runPersist(ctx context.Context, s *session) error {
	at, err := s.threads("-p")
	if err != nil {
		return err
	}
	wait, timeout := s.flags.Int64("w"), s.flags.Int64("t")
	if wait < 0 || wait > time.Duration(1<<62).Milliseconds() {
		return usagef("-w: %d is not a valid time in ms", wait)
	}
	if timeout < 1 || timeout > time.Duration(1<<62).Milliseconds() {
		return usagef("-t: %d is not a valid time in ms", timeout)
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if s.flags.IsSet("active-jobs") || s.flags.IsSet("batch-size") || s.flags.IsSet("bandwidth") {
		return persistAsJobs(ctx, s, c)
	}
	var named []string // their files are looked for again: there may be too many to remember
	var total totals
	err = s.each(ctx, 0, func(path string) error {
		count := countUnpersisted
		if s.flags.Bool("dryrun") {
			count = dryPersist
		}
		t, err := count(ctx, s, c, path)
		named, total.files = append(named, path), total.files+t.files
		return err
	})
	var said *reportedError
	if err != nil && !errors.As(err, &said) {
		return err
	}
	if s.flags.Bool("dryrun") {
		return s.result()
	}
	var done int64
	err = inParallelOf(ctx, at, unpersistedBelow(ctx, c, named),
		func(ctx context.Context, i client.Info) error {
			return persistOne(ctx, c, i.Path, time.Duration(wait)*time.Millisecond, time.Duration(timeout)*time.Millisecond)
		},
		func(i client.Info, err error) error {
			if err != nil {
				return s.survive(err)
			}
			done++
			return s.sayf("(%d/%d) Successfully persisted file: %s\n", done, max(done, total.files), s.name(i.Path))
		})
	if err != nil {
		return err
	}
	return s.result()
}

// persistAsJobs has the masters persist the paths, and waits for it.
func persistAsJobs(ctx context.Context, s *session, c cluster) (err error) {
	var o client.PersistOptions
	if o.Files, o.Batch, o.Bandwidth, err = s.jobLimits(); err != nil {
		return err
	}
	return s.each(ctx, 0, func(path string) error {
		if s.flags.Bool("dryrun") {
			_, err := dryPersist(ctx, s, c, path)
			return err
		}
		job, err := c.StartPersist(ctx, path, o)
		if err == nil {
			job, err = s.watchJob(ctx, c, job)
		}
		if err != nil {
			return err
		}
		s.reportFailures(job, "persisting")
		switch {
		case job.Status != "COMPLETED":
			return faultf("persist", path, syscall.EIO, "Job %d ended as %s after %d files, %s: %s", job.ID, job.Status, job.Files, cmdline.HumanSize(job.Bytes), job.Reason)
		case job.Failed > 0:
			return faultf("persist", path, syscall.EIO, "%s: %d of %d files failed to persist", path, job.Failed, job.Failed+job.Files+job.CachedFiles)
		}
		return s.sayf("Successfully persisted path %s\n%d files, %s written; %d files were persisted before\n",
			s.name(path), job.Files, cmdline.HumanSize(job.Bytes), job.CachedFiles)
	})
}

// dryPersist says what there is to do for a path.
func dryPersist(ctx context.Context, s *session, c cluster, path string) (totals, error) {
	t, err := countUnpersisted(ctx, s, c, path)
	if err != nil {
		return t, err
	}
	return t, s.sayf("%s: %d files, %s would be persisted\n", s.name(path), t.files, cmdline.HumanSize(t.bytes))
}

// countUnpersisted adds up what there is to do for a path.
func countUnpersisted(ctx context.Context, s *session, c cluster, path string) (t totals, err error) {
	m := s.startMeter("Counting "+cmdline.Shown(path), 0, inNames)
	defer func() { m.stop(err == nil) }()
	for info, err := range unpersisted(ctx, c, path) {
		if err != nil {
			return t, err
		}
		t.add(info)
		m.add(1)
	}
	return t, nil
}

// unpersistedBelow is [unpersisted] for several paths. What cannot be listed was reported when it was counted.
func unpersistedBelow(ctx context.Context, c cluster, paths []string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for _, path := range paths {
			for info, err := range unpersisted(ctx, c, path) {
				if stops(err) {
					yield(info, err)
					return
				}
				if err == nil && !yield(info, nil) {
					return
				}
			}
		}
	}
}

// unpersisted yields the files at and below path that are not in the under file system.
func unpersisted(ctx context.Context, c cluster, path string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		top, err := c.Stat(ctx, path, client.StatOptions{})
		if err != nil {
			yield(top, err)
			return
		}
		if !top.Dir {
			if top.Persistence != "PERSISTED" {
				yield(top, nil)
			}
			return
		}
		for info, err := range tree(ctx, c, path, client.StatOptions{}) {
			if err != nil {
				yield(info, err)
				return
			}
			if !info.Dir && info.Symlink == "" && info.Completed && info.Persistence != "PERSISTED" && !yield(info, nil) {
				return
			}
		}
	}
}

// persistOne has a file persisted, after a wait, and returns when it is, when nothing is left to be persisted, or when that
// will not be before somebody does something about it.
func persistOne(ctx context.Context, c cluster, path string, wait, timeout time.Duration) error {
	before, _ := c.PersistTries(ctx, path) // it only explains: not to know it is no failure
	if err := c.PersistAfter(ctx, path, wait); err != nil {
		return err
	}
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for pause := persistPoll; ; pause = min(2*pause, persistPollMax) {
		info, err := c.Stat(ctx, path, client.StatOptions{})
		if err != nil || info.Persistence == "PERSISTED" {
			return err
		}
		if info.Persistence == "LOST" {
			return faultf("persist", path, syscall.EIO, "Cannot persist %s: the worker that holds it is lost; if the worker returns, the file is persisted", path)
		}
		tries, _ := c.PersistTries(ctx, path)
		if tries.GetStuck() && tries.Failed != before.GetFailed() {
			return faultf("persist", path, syscall.Errno(tries.Errno), "Cannot persist %s: %s; fix this and run the command again to retry at once", path, tries.Reason)
		}
		select {
		case <-time.After(pause):
		case <-limit.C:
			return timedOut(path, tries)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func timedOut(path string, tries *clusterpb.PersistenceTries) error {
	why := ""
	if tries.GetFailed() > 0 {
		why = fmt.Sprintf("; of %d tries the last failed: %s", tries.Failed, tries.Reason)
	}
	return faultf("persist", path, syscall.ETIMEDOUT, "Timed out waiting for file to be persisted: %s%s; it goes on in the background", path, why)
}

// printBacklogSummary adds pending changes to the summary, if there are any.
func printBacklogSummary(s *session, all client.MountBacklog) {
	if all.Changes == 0 {
		return
	}
	s.printf("    Pending Changes: %d\n", all.Changes)
	s.printf("        Size: %s\n", cmdline.HumanSize(all.Bytes))
	s.printf("        Oldest: %s\n", all.Oldest.Round(time.Second))
	s.printf("        Parked: %d\n", all.Parked)
	s.printf("        Failing: %d\n", all.Failing)
	if all.Reason != "" {
		s.printf("        Reason: %s\n", cmdline.OneLine(all.Reason))
	}
}

// printBacklog prints a table of pending changes by mount, and names those that are parked or fail.
func printBacklog(s *session, b client.Backlog) {
	if len(b.Mounts) == 0 {
		return
	}
	s.printf("\nPending changes:\n")
	rows := [][]string{{"Mount", "Changes", "Size", "Oldest", "Parked", "Failing"}}
	for _, m := range b.Mounts {
		rows = append(rows, []string{s.name(m.Path), fmt.Sprint(m.Changes), cmdline.HumanSize(m.Bytes), m.Oldest.Round(time.Second).String(), fmt.Sprint(m.Parked), fmt.Sprint(m.Failing)})
	}
	s.printColumns(rows, make([]int, len(rows[0])))
	for _, m := range b.Mounts {
		if m.Reason != "" {
			s.printf("%s: %s\n", s.name(m.Path), cmdline.OneLine(m.Reason))
		}
	}
	all := b.Total()
	printLogged(s, slices.DeleteFunc(b.Changes, func(c client.LoggedChange) bool { return c.Parked == "" && c.Reason == "" }), all.Parked+all.Failing)
	if all.Parked > 0 {
		s.printf("To decide the parked changes: goosefs fs resolve\n")
	}
}

type backlogJSON struct {
	Changes int64  `json:"changes"`
	Bytes   int64  `json:"bytes"`
	Oldest  int64  `json:"oldestAgeMs"`
	Parked  int64  `json:"parked"`
	Failing int64  `json:"failing"`
	Stopped bool   `json:"stopped"`
	Reason  string `json:"reason"`
}

func jsonOfBacklog(m client.MountBacklog) backlogJSON {
	return backlogJSON{m.Changes, m.Bytes, m.Oldest.Milliseconds(), m.Parked, m.Failing, m.Stopped, m.Reason}
}

type changeJSON struct {
	Kind   string `json:"kind"`
	Path   string `json:"path"`
	From   string `json:"from,omitempty"`
	Bytes  int64  `json:"bytes"`
	Age    int64  `json:"ageMs"`
	Parked string `json:"parked"`
	Reason string `json:"reason"`
}

func jsonOfChange(c client.LoggedChange) changeJSON {
	return changeJSON{c.Kind, c.Path, c.From, c.Bytes, c.Age.Milliseconds(), c.Parked, c.Reason}
}

const droppedRemedy = "Remove the cause and write the files again, or remove them. To accept the loss: goosefs fs resolve --keep store PATH"

func printDropped(s *session, files wire.DroppedFiles) error {
	s.printf("Writes to %d file(s) were dropped, because a mount could not publish them:\n", len(files))
	for _, line := range files.Lines() {
		s.printf("    %s\n", line)
	}
	return s.printf("%s\n", droppedRemedy)
}

// checkNothingDropped names the files at and below a path whose writes were dropped, and fails if there are any.
func checkNothingDropped(ctx context.Context, s *session, c cluster, at string) error {
	files, err := c.Dropped(ctx, wire.DroppedQuery{Path: at})
	if err != nil || len(files) == 0 {
		return err
	}
	printDropped(s, files)
	return faultf("flush", at, syscall.EIO, "Not all of %s is stored: writes to %d file(s) were dropped", at, len(files))
}

// droppedChanges gives dropped writes the form of parked changes.
func droppedChanges(files wire.DroppedFiles) (changes []client.LoggedChange) {
	for _, f := range files {
		changes = append(changes, client.LoggedChange{Kind: "write", Path: f.Path, Bytes: f.Bytes, Parked: "dropped", Reason: f.Reason})
	}
	return changes
}

// addDropped lists the dropped writes of a mount by their paths on this host. They are its problem unless it has another.
func (st *mountStatus) addDropped(m HostMount, files wire.DroppedFiles) {
	for i := range files {
		files[i].Path = path.Join(m.Point, files[i].Path)
	}
	st.Dropped = files
	if len(files) > 0 && st.Problem == "" {
		st.Problem = files.Problem()
		st.Remedy = []string{"remove the cause and write the files again, or run:", resolveCommand(m, "/", "store", "accepts the loss")}
	}
}
