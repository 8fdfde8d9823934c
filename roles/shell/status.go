package shell

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/proc"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"
	"goosefs/ufs"
)

// statusWait is how long a mount may take to answer.
const statusWait = 10 * time.Second

// mostInStatus is how many changes the status of a mount names.
const mostInStatus = 10

func statusVerb() verb {
	return verb{
		name: "status", args: "[--json] [<mount point>]",
		summary: "show this host's mounts: source, cache, hit ratio, busiest directories, and pending and parked changes",
		about: "With a path, it shows only the mount that the path is in. The exit code is 1 if a mount needs you: changes are parked or fail, writes were dropped, " +
			"its disk or source has errors, it is dead or does not answer, or it has ended with changes pending. Changes that are only on their way are no problem; " +
			"goosefs fs flush MOUNTPOINT waits for them.",
		examples: []string{"goosefs status", "goosefs status --json /mnt/data"},
		flags:    onlyJSON,
		max:      1, fails: exitProblems,
		run: runStatus,
	}
}

// mountStatus is what goosefs status reports of one mount.
type mountStatus struct {
	Point    string                 `json:"mountPoint"`
	Source   string                 `json:"source"`
	State    string                 `json:"state"` // mounted, detached, unmounted, dead or unresponsive
	ReadOnly bool                   `json:"readOnly"`
	Folder   string                 `json:"folder,omitempty"`
	PID      int                    `json:"pid,omitempty"`
	Usage    *mountUsage            `json:"cache,omitempty"`
	Requests []busyDirectory        `json:"busiestDirectories,omitempty"`
	Pending  *mountWrites           `json:"pending,omitempty"`
	Unstored []doctor.UnstoredFiles `json:"unstored,omitempty"`
	Dropped  wire.DroppedFiles      `json:"dropped,omitempty"`
	Problem  string                 `json:"problem,omitempty"`
	Remedy   []string               `json:"remedy,omitempty"`
	Note     string                 `json:"note,omitempty"`

	named []client.LoggedChange // parked or failing, by their paths on this host
}

type mountUsage struct {
	Used        int64    `json:"usedBytes"`
	Size        int64    `json:"sizeBytes"`
	Read        int64    `json:"readBytes"`
	Wasted      int64    `json:"wastedReadaheadBytes"`
	Passthrough int64    `json:"passthroughBytesAtMost"`
	FromCache   int64    `json:"readFromCacheBytes"`
	FromSource  int64    `json:"readFromSourceBytes"`
	HitRatio    *float64 `json:"hitRatio"` // from 0 to 1; null: nothing has been read
}

type mountWrites struct {
	Changes  int64        `json:"changes"`
	Bytes    int64        `json:"bytes"`
	OldestMs int64        `json:"oldestAgeMs"`
	Parked   int64        `json:"parked"`
	Failing  int64        `json:"failing"`
	Stuck    []changeJSON `json:"stuck,omitempty"` // the first of the parked and failing ones
}

func runStatus(ctx context.Context, s *session) error {
	mounts, err := s.env.mounts.List()
	if err != nil {
		return err
	}
	chosen := s.flags.NArg() > 0
	if chosen {
		if mounts = mountsAround(mounts, proc.ResolvePoint(s.arg(0))); len(mounts) == 0 {
			return faultf("status", s.arg(0), syscall.ENOENT, "%s is in no mount of goosefs", s.arg(0))
		}
	}
	if len(mounts) == 0 && !s.wantsJSON() {
		return s.printf("goosefs has no mounts on this host\n")
	}
	var result error
	for _, m := range mounts {
		st := statusOf(ctx, s, m)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if chosen && !m.Cluster && st.Pending == nil && st.Problem == "" { // a script must not take it for healthy
			st.Problem, st.Note = st.Note, ""
		}
		if st.Problem != "" {
			result = &exit{code: exitProblems}
		}
		if err := printStatus(s, st); err != nil {
			return err
		}
	}
	return result
}

// mountsAround returns the mounts at the deepest point that contains a path. There are several if an earlier one has not ended.
func mountsAround(mounts []HostMount, at string) []HostMount {
	deepest := ""
	for _, m := range mounts {
		if len(m.Point) > len(deepest) && strings.HasPrefix(at+"/", m.Point+"/") {
			deepest = m.Point
		}
	}
	return slices.DeleteFunc(mounts, func(m HostMount) bool { return m.Point != deepest || deepest == "" })
}

func statusOf(ctx context.Context, s *session, m HostMount) mountStatus {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	st := mountStatus{Point: m.Point, Source: m.Source, State: "mounted", ReadOnly: m.ReadOnly, Folder: m.Folder, PID: m.PID}
	again := "mount " + m.Source + " at this point again"
	var answer error
	if m.Mounted {
		answer = s.env.statfs(ctx, m.Point)
	}
	switch {
	case answer == syscall.ENOTCONN:
		st.State, st.Problem, st.Remedy = "dead", "its process has died", []string{"run goosefs umount " + cmdline.ShellWord(m.Point) + ", and " + again}
		if !m.Cluster && !m.ReadOnly {
			st.Problem += ", so changes may not have reached the source"
		}
		return st
	case ctx.Err() != nil:
		st.State, st.Problem = "unresponsive", fmt.Sprintf("it does not answer within %s", statusWait)
		return st
	case !m.Mounted && m.PID == 0:
		st.State, st.Problem = "unmounted", "changes may not have reached the source"
		st.Remedy = []string{again + ", which sends them", "keep " + m.Folder + " until then"}
		return st
	case !m.Mounted:
		st.State, st.Note = "detached", "it is not at its mount point: the process is starting, sends the last changes, or serves a container or open files"
	}
	switch {
	case m.Cluster:
		st.Note = "cache and pending changes are the cluster's; see goosefs fsadmin report"
		askCluster(ctx, s, m, &st)
	case m.PID == 0:
		st.Note = "no process of yours serves it; run goosefs status as the user who mounted it"
	default:
		if err := askMount(ctx, s, m, &st); err != nil {
			st.State, st.Problem, st.Remedy = "unresponsive", safe(err), []string{"read " + m.Folder + "/mount.log"}
		}
	}
	return st
}

// askCluster adds what the cluster knows that commands on this host reach. If that does not answer, the mount's state stays as it is.
func askCluster(ctx context.Context, s *session, m HostMount, st *mountStatus) {
	ctx, cancel := context.WithTimeout(ctx, statusWait/4)
	defer cancel()
	c, err := s.cluster()
	if err != nil {
		return
	}
	lacking, _ := c.Unstored(ctx, "/")
	st.Unstored = doctor.CacheOnlyFiles(lacking)
	st.Requests = askBusiest(ctx, c, "/")
	state, _ := c.Cluster(ctx)
	st.addFullDisk(state.Full, "the masters' journal")
	st.Dropped, _ = c.Dropped(ctx, wire.DroppedQuery{Path: "/", Point: m.Point})
	if len(st.Dropped) > 0 {
		st.Problem, st.Remedy = st.Dropped.Problem(), []string{droppedRemedy}
	}
}

// askMount adds what the process of a mount knows.
func askMount(ctx context.Context, s *session, m HostMount, st *mountStatus) error {
	c, err := s.env.inFolder(m.Folder).open(s.flags)
	if err != nil {
		return err
	}
	defer c.Close()
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	metrics, err := c.MasterMetrics(ctx)
	if err != nil {
		return err
	}
	pending, err := c.Backlog(ctx, "/", mostInStatus)
	if err != nil {
		return err
	}
	lacking, err := c.Unstored(ctx, "/")
	if err != nil {
		return err
	}
	lost, err := c.Dropped(ctx, wire.DroppedQuery{Path: "/"})
	if err != nil {
		return err
	}
	for _, example := range []*string{&lacking.CacheOnly.Example, &lacking.Unclosed.Example} {
		*example = path.Join(m.Point, *example)
	}
	st.Unstored = doctor.AllUnstoredFiles(lacking)
	st.Usage = usageOfMount(workers, wire.HitsOfClients(metrics))
	st.addDisks(workers)
	st.addBacklog(m, pending)
	state, _ := c.Cluster(ctx) // the rest is of use without it
	st.addFullDisk(state.Full, m.Folder)
	st.Requests = askBusiest(ctx, c, m.Point)
	health, _ := c.Health(ctx, false) // the rest is of use without it
	st.addSource(health.GetFaults())
	st.addDropped(m, lost)
	for _, f := range health.GetFaults() {
		if f.Kind == "costly_refresh" && st.Note == "" {
			st.Note = strings.Replace(f.Problem, " of "+f.Subject, "", 1) + " If changes may show later, mount with --refresh 1h, or --refresh never."
		}
	}
	return nil
}

// addSource says why reads wait or fail, unless there is another problem.
func (st *mountStatus) addSource(faults []*clusterpb.Fault) {
	for _, f := range faults {
		if f.Kind == "source" && st.Problem == "" {
			_, cause, _ := strings.Cut(f.Problem, ": ") // what precedes it names the mount's internal path and worker
			st.Problem = "the source fails: " + cmdline.OneLine(strings.TrimSuffix(cause, "."))
			st.Remedy = []string{"check that the source runs, that this host reaches it, and that the credentials are valid"}
		}
	}
}

// addFullDisk names a disk that has no room for changes. That is the cause of pending ones that fail, too.
func (st *mountStatus) addFullDisk(full bool, folder string) {
	if full {
		st.Problem = "the disk of " + folder + " is full, so writes wait or fail"
		st.Remedy = []string{"free space on that disk; reads go on, and writes resume by themselves"}
	}
}

// addDisks names a cache disk that has had errors, as doctor does in a cluster.
func (st *mountStatus) addDisks(workers []client.Worker) {
	for _, w := range workers {
		for _, d := range w.Disks {
			if w.Live && (d.State == "damaged" || d.State == "failed") {
				st.Problem = fmt.Sprintf("%s is on a %s disk: %s", d.Path, d.State, cmdline.OneLine(d.Detail))
				st.Remedy = []string{"look at the disk: dmesg, smartctl"}
			}
		}
	}
}

// usageOfMount sums up the cache. traffic is what was read from its disk without the worker.
func usageOfMount(workers []client.Worker, traffic wire.Hits) *mountUsage {
	u := new(mountUsage)
	live, _ := doctor.ByLife(workers)
	for _, w := range live {
		traffic, u.FromSource = traffic.Plus(w.Traffic), u.FromSource+w.FromUFS
		for _, t := range w.Tiers {
			u.Used, u.Size = u.Used+t.Used, u.Size+t.Quota
		}
	}
	u.Read, u.FromCache, u.Wasted, u.Passthrough = traffic.Read, traffic.Hits(), traffic.Wasted, traffic.Passthrough
	if ratio, ok := traffic.Ratio(); ok {
		u.HitRatio = &ratio
	}
	return u
}

// resolveCommand is the command that decides for a side at and below a path within a mount.
func resolveCommand(m HostMount, within, side, effect string) string {
	command, at := "goosefs", path.Join(m.Point, within)
	if !m.Mounted {
		command, at = "GOOSEFS_CONF_DIR="+cmdline.ShellWord(m.Folder)+" goosefs", within
	}
	return command + " fs resolve --keep " + side + " " + cmdline.ShellWord(at) + "   # " + effect
}

func (st *mountStatus) addBacklog(m HostMount, b client.Backlog) {
	t := b.Total()
	st.Pending = &mountWrites{Changes: t.Changes, Bytes: t.Bytes, OldestMs: t.Oldest.Milliseconds(), Parked: t.Parked, Failing: t.Failing}
	refusedOnly := true
	var grants, drops []string
	for _, c := range b.Changes {
		if c.Parked == "" && c.Reason == "" {
			continue
		}
		refusedOnly = refusedOnly && (c.Parked == "refused" || c.Parked == "")
		c.Reason, _, _ = strings.Cut(c.Reason, ": to choose one, run ") // that command has the path within the mount
		if _, advice := ufs.CutAdvice(c.Reason); advice != "" && !slices.Contains(grants, advice) {
			grants = append(grants, advice)
		}
		if c.Lost() { // by name: a command for the whole mount would drop changes that can be saved
			drops = append(drops, resolveCommand(m, c.Path, "store", "drops it; the source stays as it is"))
		}
		if c.Path = path.Join(m.Point, c.Path); c.From != "" {
			c.From = path.Join(m.Point, c.From)
		}
		st.named, st.Pending.Stuck = append(st.named, c), append(st.Pending.Stuck, jsonOfChange(c))
	}
	resolve := func(side, effect string) string { return resolveCommand(m, "/", side, effect) }
	switch {
	case len(drops) > 0:
		st.Problem = "pending files have lost bytes, so the source cannot get them"
		st.Remedy = append([]string{"write each file again, or run:"}, drops...)
	case t.Parked > 0 && refusedOnly:
		st.Problem = "the source refuses changes"
		then := "and then run:"
		if len(grants) == 0 {
			then = "remove the cause that is named above, such as wrong keys, " + then
		}
		st.Remedy = append(grants, then, resolve("goosefs", "tries the changes again"))
	case t.Parked > 0:
		st.Problem = "parked changes wait for your decision"
		st.Remedy = []string{resolve("goosefs", "carries them out; the source's versions are lost"), resolve("store", "drops them; your versions are lost")}
	case t.Failing > 0 || t.Stopped:
		st.Problem = "changes do not reach the source: " + cmdline.OneLine(t.Reason)
		st.Remedy = []string{"check the network and the keys; the changes are tried again by themselves"}
	}
}

func printStatus(s *session, st mountStatus) error {
	if s.wantsJSON() {
		return s.json(st)
	}
	line := func(label, format string, args ...any) { s.printf("  %-10s %s\n", label, fmt.Sprintf(format, args...)) }
	state := st.State
	if st.ReadOnly {
		state += ", read-only"
	}
	s.printf("%s\n", s.name(st.Point))
	line("source", "%s", s.name(st.Source))
	line("state", "%s", state)
	if st.Folder != "" {
		line("folder", "%s", s.name(st.Folder))
	}
	if u := st.Usage; u != nil {
		line("cache", "%s of %s", cmdline.HumanSize(u.Used), cmdline.HumanSize(u.Size))
		if u.HitRatio == nil {
			line("hit ratio", "nothing has been read")
		} else {
			line("hit ratio", "%.1f%% (%s from the cache, %s from the source)", 100**u.HitRatio, cmdline.HumanSize(u.FromCache), cmdline.HumanSize(u.FromSource))
		}
		if u.Wasted > 0 {
			line("wasted", "%s of readahead was not read", cmdline.HumanSize(u.Wasted))
		}
		if u.Passthrough > 0 {
			line("unseen", "up to %s more from the cache, which the kernel read by passthrough", cmdline.HumanSize(u.Passthrough))
		}
	}
	label := "requests"
	for _, d := range st.Requests {
		line(label, "%s", busyLine(s, d))
		label = ""
	}
	if p := st.Pending; p != nil {
		line("pending", "%s; %d parked, %d failing", cmdline.Changes(p.Changes, p.Bytes), p.Parked, p.Failing)
		printLogged(s, st.named, p.Parked+p.Failing)
	}
	for _, kind := range st.Unstored {
		line("unstored", "%s", cmdline.OneLine(kind.Problem))
		line("", "%s", cmdline.OneLine(kind.Remedy))
	}
	for _, file := range st.Dropped.Lines() {
		line("dropped", "%s", file)
	}
	if st.Note != "" {
		line("note", "%s", st.Note)
	}
	if st.Problem != "" {
		line("problem", "%s", st.Problem)
	}
	label = "remedy"
	for _, remedy := range st.Remedy {
		line(label, "%s", cmdline.OneLine(remedy))
		label = ""
	}
	return s.out.Flush()
}

// statfsWithin returns the error of a statfs, or that of ctx: the call on a mount that hangs cannot be interrupted.
func statfsWithin(ctx context.Context, point string) error {
	answer := make(chan error, 1)
	go func() { answer <- syscall.Statfs(point, new(syscall.Statfs_t)) }()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
