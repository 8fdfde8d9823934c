package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"math/bits"
	"os"
	"strconv"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"goosefs/roles/cmdline"

	"golang.org/x/sys/unix"
)

// Report is what a run found: a point of the curve for each size.
type Report struct {
	Version string    `json:"version"`
	Time    time.Time `json:"time"`
	CPUs    int       `json:"cpus"`  // of the host that ran the clients
	Local   bool      `json:"local"` // it ran the masters too
	Masters int       `json:"masters"`
	Points  []Point   `json:"points"`
}

// Point is what was measured at one size.
type Point struct {
	Files       int64   `json:"files"`
	Directories int64   `json:"directories"`
	Fill        *Phase  `json:"fill,omitempty"` // nil if the files were there already
	Phases      []Phase `json:"phases"`
	Listing     Listing `json:"listing"`
	Costs       []Cost  `json:"costs,omitempty"` // of local masters
	// SnapshotSeconds is how long a backup of the namespace took, SnapshotBytes how large it is; 0 if none was made.
	SnapshotSeconds float64  `json:"snapshotSeconds,omitempty"`
	SnapshotBytes   int64    `json:"snapshotBytes,omitempty"`
	CatchUp         *CatchUp `json:"catchUp,omitempty"`
	Cached          *Cached  `json:"cached,omitempty"`
	// RestartSeconds is how long nobody answered after all masters were killed and started; 0 if that was not tried.
	RestartSeconds float64 `json:"restartSeconds,omitempty"`
}

// Phase is one kind of operation, done for a while by some clients at once.
type Phase struct {
	Operation  string  `json:"operation"`
	Clients    int     `json:"clients"`
	Operations int64   `json:"operations"` // that succeeded
	Failures   int64   `json:"failures"`
	Failure    string  `json:"failure,omitempty"` // the first
	Seconds    float64 `json:"seconds"`
	PerSecond  float64 `json:"perSecond"`
	P50        float64 `json:"p50Milliseconds"`
	P99        float64 `json:"p99Milliseconds"`
	Max        float64 `json:"maxMilliseconds"`
	// Names are how many names the operations told, where one tells many.
	Names int64 `json:"names,omitempty"`
	// BusySeconds is processor time, in seconds: of all local masters, and of this process.
	MasterBusySeconds float64 `json:"masterBusySeconds,omitempty"`
	ClientBusySeconds float64 `json:"clientBusySeconds"`
}

// Listing is `goosefs fs ls` of a large directory.
type Listing struct {
	Entries int64     `json:"entries"`
	Seconds []float64 `json:"seconds"` // of each try
}

// Cost is what one master needs.
type Cost struct {
	Master    string `json:"master"`
	Resident  int64  `json:"residentBytes"`     // of memory: the two below and a little
	Anonymous int64  `json:"anonymousBytes"`    // its own
	Mapped    int64  `json:"mappedBytes"`       // pages of its database, which the kernel may take back
	Peak      int64  `json:"peakResidentBytes"` // ever
	Journal   int64  `json:"journalBytes"`      // on disk
	Metastore int64  `json:"metastoreBytes"`    // on disk
}

func writeJSON(w io.Writer, report any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(report)
}

// writeTable writes the report for people.
func (r *Report) writeTable(w io.Writer) error {
	where := "by configuration"
	if r.Local {
		where = "on this host"
	}
	fmt.Fprintf(w, "goosefs %s, %d masters %s, clients on %d processors, %s\n", r.Version, r.Masters, where, r.CPUs, r.Time.Format(time.DateTime))
	for _, p := range r.Points {
		fmt.Fprintf(w, "\n%s files in %s directories\n", cmdline.Commas(p.Files), cmdline.Commas(p.Directories))
		if err := p.write(w); err != nil {
			return err
		}
	}
	return nil
}

func (p *Point) write(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "operation\tclients\tper second\tp50 ms\tp99 ms\tmax ms\tnames/s\tCPU masters\tCPU clients\tfailed\t")
	phases := p.Phases
	if p.Fill != nil {
		phases = append([]Phase{*p.Fill}, phases...)
	}
	for _, f := range phases {
		names := ""
		if f.Names > 0 {
			names = cmdline.Commas(int64(float64(f.Names) / f.Seconds))
		}
		fmt.Fprintf(t, "%s\t%d\t%s\t%.2f\t%.2f\t%.1f\t%s\t%.2f\t%.2f\t%d\t\n", f.Operation, f.Clients, cmdline.Commas(int64(f.PerSecond)),
			f.P50, f.P99, f.Max, names, f.MasterBusySeconds/f.Seconds, f.ClientBusySeconds/f.Seconds, f.Failures)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, f := range phases {
		if f.Failures > 0 {
			fmt.Fprintf(w, "%s with %d clients: %s\n", f.Operation, f.Clients, f.Failure)
		}
	}
	if len(p.Costs) > 0 {
		fmt.Fprintln(t, "\nmaster\tresident\tbytes/file\tanonymous\tmapped\tpeak\tjournal\tmetastore\tbytes/file\t")
	}
	for _, c := range p.Costs {
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%d\t\n", c.Master, mega(c.Resident), c.Resident/max(p.Files, 1), mega(c.Anonymous),
			mega(c.Mapped), mega(c.Peak), mega(c.Journal), mega(c.Metastore), c.Metastore/max(p.Files, 1))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if len(p.Listing.Seconds) > 0 {
		fmt.Fprintf(w, "\nfs ls of %s entries: %.2f s (median of %d)\n", cmdline.Commas(p.Listing.Entries), median(p.Listing.Seconds), len(p.Listing.Seconds))
	}
	if p.SnapshotSeconds > 0 {
		fmt.Fprintf(w, "snapshot: %.2f s, %s\n", p.SnapshotSeconds, mega(p.SnapshotBytes))
	}
	if p.Cached != nil {
		fmt.Fprintln(w, p.Cached)
	}
	if c := p.CatchUp; c != nil {
		fmt.Fprintf(w, "a follower with an empty disk caught up in %.1f s: creates by %d clients, p99 %.2f ms before and %.2f ms meanwhile, %s/s and %s/s\n",
			c.Seconds, c.Before.Clients, c.Before.P99, c.During.P99, cmdline.Commas(int64(c.Before.PerSecond)), cmdline.Commas(int64(c.During.PerSecond)))
	}
	if p.RestartSeconds > 0 {
		fmt.Fprintf(w, "all masters killed and started: served after %.2f s\n", p.RestartSeconds)
	}
	return nil
}

func mega(bytes int64) string { return strconv.FormatInt(bytes>>20, 10) + " MiB" }

// histogram counts durations in buckets that are at most 1/32 wide of what they hold. The zero value is empty.
type histogram struct {
	counts [buckets]int64
	total  int64
	max    time.Duration
}

const (
	fineBits = 5 // 32 buckets for each power of two
	fine     = 1 << fineBits
	buckets  = (64 - fineBits) * fine
)

func bucketOf(d time.Duration) int {
	n := uint64(max(d, 0))
	if n < fine {
		return int(n)
	}
	shift := bits.Len64(n) - 1 - fineBits
	return (shift+1)*fine + int(n>>shift) - fine
}

// upper is the largest duration in the bucket.
func upper(bucket int) time.Duration {
	if bucket < fine {
		return time.Duration(bucket)
	}
	shift := bucket/fine - 1
	return time.Duration(uint64(fine+bucket%fine+1)<<shift - 1)
}

func (h *histogram) add(d time.Duration) {
	h.counts[bucketOf(d)]++
	h.total++
	h.max = max(h.max, d)
}

func (h *histogram) merge(o *histogram) {
	for i, n := range o.counts {
		h.counts[i] += n
	}
	h.total += o.total
	h.max = max(h.max, o.max)
}

// quantile is a duration that the part q of all durations does not exceed; 0 if there are none.
func (h *histogram) quantile(q float64) time.Duration {
	rank := int64(q * float64(h.total))
	for i, n := range h.counts {
		if rank -= n; rank < 0 {
			return min(upper(i), h.max)
		}
	}
	return h.max
}

// progress tells how far a run is: on a terminal a line that is written over, elsewhere a line now and then.
type progress struct {
	to   io.Writer
	live bool // to is a terminal
}

const (
	liveEvery  = 500 * time.Millisecond
	linesEvery = 30 * time.Second
)

func newProgress(w io.Writer) *progress {
	p := &progress{to: w}
	if f, ok := w.(*os.File); ok {
		_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
		p.live = err == nil
	}
	return p
}

// watch tells of done, of which there will be total (0: unknown), until the returned function is called.
func (p *progress) watch(what string, done *atomic.Int64, total int64) (stop func()) {
	quit, ended := make(chan struct{}), make(chan struct{})
	began, first := time.Now(), done.Load()
	every := linesEvery
	if p.live {
		every = liveEvery
	}
	go func() {
		defer close(ended)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				p.show(line(what, done.Load(), first, total, time.Since(began)))
			case <-quit:
				return
			}
		}
	}()
	return func() {
		close(quit)
		<-ended
		if p.live {
			fmt.Fprint(p.to, "\r\x1b[K")
		}
	}
}

// line words progress.
func line(what string, done, first, total int64, passed time.Duration) string {
	perSecond := float64(done-first) / max(passed.Seconds(), 1e-3)
	if total == 0 {
		return fmt.Sprintf("%s: %s, %s/s", what, cmdline.Commas(done), cmdline.Commas(int64(perSecond)))
	}
	text := fmt.Sprintf("%s: %s of %s, %s/s", what, cmdline.Commas(done), cmdline.Commas(total), cmdline.Commas(int64(perSecond)))
	if perSecond >= 1 {
		left := time.Duration(float64(total-done) / perSecond * float64(time.Second))
		text += fmt.Sprintf(", %s left", left.Round(time.Second))
	}
	return text
}

func (p *progress) show(text string) {
	if p.live {
		fmt.Fprintf(p.to, "\r\x1b[K%s", text)
	} else {
		fmt.Fprintln(p.to, text)
	}
}

// say tells what happens next.
func (p *progress) say(format string, args ...any) {
	if p.live {
		fmt.Fprint(p.to, "\r\x1b[K")
	}
	fmt.Fprintf(p.to, format+"\n", args...)
}
