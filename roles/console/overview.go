package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/doctor"
)

type overview struct {
	Checked         bool // the doctor has answered
	Problems, Hints []doctor.Finding

	Chart         chart
	MeanGet       int64 // bytes of a request to a source; 0: not known
	RequestsSaved int64 // at that size

	// These need a leader.
	Workers     workerSum
	Fleet       []fleetRow
	Files, Dirs int64
	Pending     *client.MountBacklog // nil: not known
	Risk        *risk                // nil: not known
}

// risk is the data that does not reach its source unless somebody acts.
type risk struct {
	Stranded  int64 // files whose only copy is on a worker that cannot serve it
	Parked    int64 // changes
	CacheOnly int64 // files that no source is going to get
}

func (c *Console) overview(ctx context.Context, v *visit) (any, error) {
	o := overview{Chart: chartOf(c.history.all(), time.Now()), Files: v.quorum.state.Files, Dirs: v.quorum.state.Dirs}
	if v.quorum.Leader == "" {
		o.Problems, _ = findingsFor(v.SeesAll, byClientAddress(doctor.MasterFindings(v.quorum.state), v.quorum.state.Masters), nil)
		return o, nil
	}
	workers, err := v.fs.Workers(ctx)
	if err != nil {
		return o, err
	}
	o.Workers, o.Fleet = sumOf(workers), fleetOf(workers)
	health, err := v.fs.Health(ctx, false)
	if err == nil { // else the page says that the risk is not known
		o.Risk = &risk{Stranded: health.FilesAtRisk}
	}
	lacking, err := v.fs.Unstored(ctx, "/")
	if err != nil && !isDenied(err) {
		return o, err
	}
	cacheOnly := lacking.Sourceless.Files + lacking.CacheOnly.Files
	if o.Risk != nil {
		o.Risk.CacheOnly = cacheOnly
	}
	if last := c.doctor.latest(ctx, fmt.Sprint(v.quorum.Leader, v.quorum.Silent(), len(v.quorum.state.Problems), o.Workers.Live, o.Workers.Lost, len(health.GetFaults()), cacheOnly > 0)); last != nil {
		o.Checked, o.MeanGet = true, last.meanGet
		o.Problems, o.Hints = findingsFor(v.SeesAll, byClientAddress(last.findings, v.quorum.state.Masters), last.failure)
	}
	if o.MeanGet > 0 {
		o.RequestsSaved = o.Chart.Cache / o.MeanGet
	}
	backlog, err := v.fs.Backlog(ctx, "/", 0)
	if err == nil {
		total := backlog.Total()
		total.Path, total.Reason = "", "" // they have names
		o.Pending = &total
		if o.Risk != nil {
			o.Risk.Parked = total.Parked
		}
	} else if !isDenied(err) {
		return o, err
	}
	return o, nil
}

// byClientAddress has findings name masters as the table of masters does. The doctor names them by the address of their journal.
func byClientAddress(findings []doctor.Finding, masters []client.Master) []doctor.Finding {
	findings = slices.Clone(findings)
	for i := range findings {
		for _, m := range masters {
			if rest, ok := strings.CutPrefix(findings[i].Problem, "Master "+m.JournalAddress+" "); ok && m.Address != "" {
				findings[i].Problem = "Master " + m.Address + " " + rest
			}
		}
	}
	return findings
}

// fleetRow is a worker on the overview.
type fleetRow struct {
	ID             int64
	Address, State string
	workerSum
}

// fleetOf lists the first few workers, beginning with those that do not serve.
func fleetOf(workers []client.Worker) []fleetRow {
	const most = 8
	var faulty, live []fleetRow
	for _, w := range workers {
		row := func(state string) fleetRow {
			return fleetRow{w.ID, doctor.AddressOf(w), state, sumOf([]client.Worker{w})}
		}
		switch {
		case !w.Live:
			faulty = append(faulty, row("lost"))
		case w.Avoided():
			faulty = append(faulty, row("avoided"))
		default:
			live = append(live, row("live"))
		}
	}
	return append(faulty, live...)[:min(most, len(workers))]
}

// quorum is what the masters say of themselves.
type quorum struct {
	Self      string
	Leader    string // that answers; empty: none does
	Masters   []masterRow
	Answering int // masters with a vote
	Voters    int

	state client.Cluster // by the leader, or else by the master that knows most
}

type masterRow struct {
	Address string
	Role    string // leader, follower, learner; empty: it does not answer
	Said    bool   // it has answered this console, so what follows is known
	Lag     int64  // journal entries that the leader has applied and this master has not
	Release string
	Console string
	Up      time.Duration
}

// Needed is how many masters make a majority.
func (q quorum) Needed() int { return q.Voters/2 + 1 }

// Silent are the addresses of the masters that do not answer.
func (q quorum) Silent() (addresses []string) {
	for _, m := range q.Masters {
		if m.Role == "" {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// Others are the other masters that serve a console.
func (q quorum) Others() []masterRow {
	return slices.DeleteFunc(slices.Clone(q.Masters), func(m masterRow) bool { return m.Address == q.Self || m.Console == "" })
}

// followersWithin is how long the other masters are waited for once the leader has answered.
const followersWithin = 500 * time.Millisecond

// askMasters asks all masters at once.
func askMasters(ctx context.Context, f *client.FS) quorum {
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	known := f.Masters()
	answers := make(chan client.Cluster, len(known))
	for _, addr := range known {
		go func() {
			said, _ := f.ClusterOf(ctx, addr) // zero: it does not answer
			answers <- said
		}()
	}
	said := make(map[string]client.Cluster)
	for range known {
		if one := <-answers; one.AnsweredBy != "" {
			if said[one.AnsweredBy] = one; leads(one) {
				defer time.AfterFunc(followersWithin, enough).Stop()
			}
		}
	}
	return quorumOf(known, said)
}

func leads(c client.Cluster) bool { return c.Leader != "" && c.Leader == c.AnsweredBy && !c.SafeMode }

// quorumOf puts the answers of masters together. The first known master is this one.
func quorumOf(known []string, said map[string]client.Cluster) quorum {
	q := quorum{Self: known[0]}
	for _, addr := range slices.Sorted(maps.Keys(said)) { // a master that is cut off may have a later term than the leader of the others
		if c := said[addr]; q.state.AnsweredBy == "" || leads(c) && !leads(q.state) || leads(c) == leads(q.state) && c.Term > q.state.Term {
			q.state = c
		}
	}
	if leads(q.state) {
		q.Leader = q.state.Leader
	}
	members := q.state.Masters
	if len(members) == 0 { // there is no cluster yet
		for _, addr := range slices.Sorted(slices.Values(known)) {
			members = append(members, client.Master{Address: addr})
		}
	}
	for _, m := range members {
		row := rowOf(m, said[m.Address], q)
		if q.Masters = append(q.Masters, row); !m.Learner {
			if q.Voters++; row.Role != "" {
				q.Answering++
			}
		}
	}
	return q
}

func rowOf(m client.Master, said client.Cluster, q quorum) masterRow {
	row := masterRow{Address: m.Address, Said: said.AnsweredBy != "", Release: said.Release, Console: said.Console, Up: said.Now.Sub(said.Started)}
	switch {
	case m.Address == q.Leader:
		row.Role = "leader"
	case !row.Said && (q.Leader == "" || !m.Available):
	case m.Learner:
		row.Role = "learner"
	default:
		row.Role = "follower"
	}
	row.Lag = max(0, int64(q.state.Applied)-int64(said.Applied))
	return row
}

type workers struct {
	Workers []workerRow
	Sum     workerSum
	Shares  []client.ShareUsage
	Direct  int64 // bytes that clients have read from the disks of workers, by their estimate

	Mounts       []*clusterpb.MountSession
	MountsHidden bool // they are for superusers
}

type workerRow struct {
	client.Worker
	Address string
	Up      time.Duration
}

// workerSum counts bytes of live workers only.
type workerSum struct {
	Live, Lost  int64
	Used, Quota int64
}

func sumOf(workers []client.Worker) (s workerSum) {
	for _, w := range workers {
		if !w.Live {
			s.Lost++
			continue
		}
		s.Live++
		for _, t := range w.Tiers {
			s.Used, s.Quota = s.Used+t.Used, s.Quota+t.Quota
		}
	}
	return s
}

func workersPage(ctx context.Context, v *visit) (any, error) {
	list, err := v.fs.Workers(ctx)
	if err != nil {
		return nil, err
	}
	page := workers{Sum: sumOf(list), Shares: client.SumShares(list)}
	for _, w := range list {
		page.Workers = append(page.Workers, workerRow{w, doctor.AddressOf(w), v.quorum.state.Now.Sub(w.Started)})
	}
	if page.Direct, err = v.fs.LocalReads(ctx); err != nil {
		return page, err
	}
	page.Mounts, err = v.fs.MountSessions(ctx)
	if page.MountsHidden = isDenied(err); page.MountsHidden {
		err = nil
	}
	return page, err
}

// job has only the names that the visitor may see: the others are empty.
type job struct {
	ID                 int64
	Kind, Status, User string
	Path, Target       string
	Ended              bool
	Age, Took          time.Duration

	Files, Bytes           int64 // that are done, by this job or before
	TotalFiles, TotalBytes int64 // 0: not known
	Counting               bool  // the totals still grow

	Reason   string
	Failed   int64
	Failures []*clusterpb.JobFailure
	Unnamed  int64 // failures besides these
}

// Progress is in percent.
func (j job) Progress() float64 {
	switch {
	case j.Ended:
		return 100 - share(j.Failed, j.Files+j.Failed)
	case j.TotalBytes > 0:
		return share(j.Bytes, j.TotalBytes)
	}
	return share(j.Files+j.Failed, j.TotalFiles)
}

func jobsPage(ctx context.Context, v *visit) (any, error) {
	all, err := v.fs.Jobs(ctx)
	if err != nil {
		return nil, err
	}
	var page struct {
		Jobs    []job // the newest first
		Running int
	}
	for _, j := range slices.Backward(all) {
		if page.Jobs = append(page.Jobs, v.jobOf(ctx, j)); !j.Ended() {
			page.Running++
		}
	}
	return page, nil
}

func (v *visit) jobOf(ctx context.Context, j client.Job) job {
	now := v.quorum.state.Now
	shown := job{
		ID: j.ID, Kind: j.Name, Status: j.Status, User: j.User, Ended: j.Ended(), Age: now.Sub(j.Created), Took: j.Changed.Sub(j.Created),
		Files: j.Files + j.CachedFiles, Bytes: j.Bytes + j.CachedBytes, TotalFiles: j.TotalFiles, TotalBytes: j.TotalBytes, Counting: !j.Counted, Failed: j.Failed,
	}
	if j.Name == "Migrate" {
		shown.Kind = "Copy"
	}
	if v.maySee(ctx, j.Path) {
		shown.Path = j.Path
	}
	if j.Target != "" && v.maySee(ctx, j.Target) {
		shown.Target = j.Target
	}
	if v.SeesAll { // reasons may name any file
		shown.Reason, shown.Failures = j.Reason, j.Failures
	} else {
		for _, f := range j.Failures {
			if v.maySee(ctx, f.Path) {
				shown.Failures = append(shown.Failures, &clusterpb.JobFailure{Path: f.Path})
			}
		}
	}
	shown.Unnamed = j.Failed - int64(len(shown.Failures))
	return shown
}
