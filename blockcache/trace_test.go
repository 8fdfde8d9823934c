package blockcache

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/test/need"
)

var docs = flag.String("docs", "", "the folder of documents that get the hit ratios of TestTraces")

// traces are sequences of blocks that are asked for. The cache holds 1,000.
var traces = []struct {
	name, what string
	requests   func(*rand.Rand) []int64
}{
	{"zipf-0.9", "10,000 blocks, asked for by Zipf's law with exponent 0.9", func(r *rand.Rand) []int64 { return zipf(r, 10_000, 0.9, 100_000) }},
	{"zipf-1.1", "the same with exponent 1.1", func(r *rand.Rand) []int64 { return zipf(r, 10_000, 1.1, 100_000) }},
	{"scans", "a hot set of 400 blocks, read three times; between two readings a scan over 3,000 blocks that nobody reads again", func(*rand.Rand) (all []int64) {
		for i := range int64(10) {
			for range 3 {
				all = append(all, numbers(0, 400)...)
			}
			all = append(all, numbers(10_000*(i+1), 3_000)...)
		}
		return all
	}},
	{"epochs-shuffled", "10 epochs over 2,000 blocks, each in another order", func(r *rand.Rand) (all []int64) {
		for range 10 {
			all = append(all, shuffled(r, 0, 2_000)...)
		}
		return all
	}},
	{"epochs-in-order", "10 epochs over 2,000 blocks in one order", func(*rand.Rand) (all []int64) {
		for range 10 {
			all = append(all, numbers(0, 2_000)...)
		}
		return all
	}},
	{"epochs-and-model", "shuffled epochs over 2,000 blocks; every fifth request is for one of 200 blocks of model files", func(r *rand.Rand) (all []int64) {
		for range 10 {
			for i, id := range shuffled(r, 0, 2_000) {
				all = append(all, id)
				if i%4 == 0 {
					all = append(all, 10_000+r.Int64N(200))
				}
			}
		}
		return all
	}},
	{"hot-set-moves", "500 blocks, each read some 40 times in any order, then 500 others; every fifth request is for a block that nobody reads again", func(r *rand.Rand) []int64 {
		return moving(r, 20_000)
	}},
	{"hot-set-runs", "the same, each read some 10 times", func(r *rand.Rand) []int64 { return moving(r, 5_000) }},
	{"epochs-large", "5 shuffled epochs over 10,000 blocks", func(r *rand.Rand) []int64 { return epochs(r, 0, 10_000, 5) }},
	{"two-jobs", "two jobs read at the same pace: 20 shuffled epochs over 600 blocks, and 4 over 3,000", func(r *rand.Rand) []int64 {
		return interleave(epochs(r, 0, 600, 20), epochs(r, 10_000, 3_000, 4))
	}},
	{"epochs-then-model", "shuffled epochs over 2,000 blocks; from the fourth on, every second request is for the next of 300 blocks of a model", func(r *rand.Rand) []int64 {
		return append(epochs(r, 0, 2_000, 3), interleave(epochs(r, 0, 2_000, 6), slices.Repeat(numbers(10_000, 300), 40))...)
	}},
	{"epochs-and-scan", "10 shuffled epochs over 2,000 blocks; every second request is for a block that nobody reads again", func(r *rand.Rand) []int64 {
		return interleave(epochs(r, 0, 2_000, 10), numbers(10_000, 20_000))
	}},
	{"next-dataset", "6 shuffled epochs over 2,000 blocks, then over 2,000 others; four datasets in all", func(r *rand.Rand) []int64 { return datasets(r, 2_000) }},
	{"next-dataset-fits", "the same with 600 blocks each", func(r *rand.Rand) []int64 { return datasets(r, 600) }},
}

// zipf draws blocks of which the i-th is asked for 1/i^s as often as the first.
func zipf(r *rand.Rand, blocks int, s float64, n int) []int64 {
	sums, sum := make([]float64, blocks), 0.0
	for i := range sums {
		sum += math.Pow(float64(i+1), -s)
		sums[i] = sum
	}
	all := make([]int64, n)
	for i := range all {
		at, _ := slices.BinarySearch(sums, r.Float64()*sum)
		all[i] = int64(at)
	}
	return all
}

// moving asks n times for a hot set, then for the next.
func moving(r *rand.Rand, n int) (all []int64) {
	once := int64(1_000_000)
	for i := range int64(10) {
		for range n {
			all = append(all, 1_000*i+r.Int64N(500))
			if r.IntN(4) == 0 {
				all = append(all, once)
				once++
			}
		}
	}
	return all
}

// epochs reads n blocks so many times, each time in another order.
func epochs(r *rand.Rand, first, n int64, times int) (all []int64) {
	for range times {
		all = append(all, shuffled(r, first, n)...)
	}
	return all
}

// datasets are epochs over n blocks, and then over the next n.
func datasets(r *rand.Rand, n int64) (all []int64) {
	for i := range int64(4) {
		all = append(all, epochs(r, i*n, n, 6)...)
	}
	return all
}

// interleave takes turns between two traces of one length.
func interleave(a, b []int64) (all []int64) {
	for i := range a {
		all = append(all, a[i], b[i])
	}
	return all
}

// optimum is the hit ratio of Belady's policy, which knows the future: of the cached blocks and the new one, it drops the one
// that is needed last.
func optimum(requests []int64, room int) float64 {
	next, seen := make([]int, len(requests)), map[int64]int{}
	for i, id := range slices.Backward(requests) {
		next[i] = cmp.Or(seen[id], len(requests))
		seen[id] = i
	}
	var due []int // when each cached block is needed, in order
	hits := 0
	for i := range requests {
		if len(due) > 0 && due[0] == i {
			due = due[1:]
			hits++
		}
		at, _ := slices.BinarySearch(due, next[i])
		due = slices.Insert(due, at, next[i])
		due = due[:min(len(due), room)]
	}
	return float64(hits) / float64(len(requests))
}

func numbers(first, n int64) (all []int64) {
	for i := range n {
		all = append(all, first+i)
	}
	return all
}

func shuffled(r *rand.Rand, first, n int64) []int64 {
	all := numbers(first, n)
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// paper is a cache without files: orders, decisions and accounts are the real
// ones, and what was decided is carried out by forgetting. Its blocks are files of a MiB each.
type paper struct {
	cache   *Cache
	blocks  map[int64]*block
	shareOf func(id int64) *share // nil: no block is in a share
}

const (
	paperBlocks = 1_000 // in two directories
	paperHigh   = 950   // below the high watermark
	paperStep   = 256 * kib

	belady = "optimum" // beside the names of policies
)

func newPaper(policy string, quotas ...int64) *paper {
	c := newCache(Options{Policy: policy})
	t := &tier{high: 0.95, low: 0.7}
	for _, quota := range quotas {
		t.addDir(Dir{Quota: quota}, policy, &c.resources)
	}
	c.past.dirs = len(quotas)
	c.tiers, c.dirs = []*tier{t}, t.dirs
	return &paper{cache: c, blocks: map[int64]*block{}}
}

// read asks for a block, in steps as a reader does, and says whether it was there. If not, it is put.
func (p *paper) read(id int64) (hit bool) {
	if b := p.blocks[id]; b != nil {
		for off := int64(0); off < mib; off += paperStep {
			b.body.dir.read(b, p.cache.touches.Add(1), off, paperStep)
		}
		return true
	}
	if b := p.fetch(id); b != nil {
		b.use.note(0, mib)
	}
	return false
}

// fetch puts a block that nobody has read yet. It returns nil if there is no room.
func (p *paper) fetch(id int64) *block {
	tier, i, _ := planDir(statesOf(p.cache.tiers), mib)
	d := p.cache.tiers[tier].dirs[i]
	b := &block{body: &body{entry: &entry{info: FileInfo{ID: id + 1, Length: mib, BlockSize: mib}}, dir: d}}
	if p.shareOf != nil {
		b.body.entry.share.Store(p.shareOf(id))
	}
	for range mib / paperStep {
		if !p.reserve(d) {
			p.forget(b) // and it is not kept
			return nil
		}
		b.charge.Add(paperStep)
		d.put(b, p.cache.touches.Add(1), paperStep)
		p.blocks[id] = b
	}
	return b
}

// write adds a block as a client does: it is ranked once it is persisted.
func (p *paper) write(id int64) {
	d := chooseDir(p.cache.tiers, FileInfo{Length: mib}, false)
	b := &block{body: &body{entry: &entry{info: FileInfo{ID: id + 1, Length: mib, BlockSize: mib}}, dir: d}}
	for b.charge.Load() < mib && p.reserve(d) {
		b.charge.Add(paperStep)
	}
	d.touch(b, p.cache.touches.Add(1))
	p.blocks[id] = b
}

func (p *paper) reserve(d *dir) bool {
	ok, nearFull := d.reserve(paperStep, false)
	if p.cache.evictor.evicts && !ok {
		s := d.state()
		s.cold = d.cold(paperStep)
		for _, v := range planRoom(s, paperStep) {
			p.evict(v)
		}
		ok, nearFull = d.reserve(paperStep, false)
	}
	if p.cache.evictor.evicts && nearFull {
		for _, v := range p.cache.tiers[0].victims(nil) {
			p.evict(v)
		}
	}
	return ok
}

func (p *paper) evict(v candidate) {
	p.forget(v.block)
	v.block.body.dir.evicted(v)
}

func (p *paper) forget(b *block) {
	b.body.dir.retire(b)
	b.body.dir.release(b.charge.Swap(0))
	delete(p.blocks, b.body.entry.info.ID-1)
}

// run is the hit ratio of a trace.
func (p *paper) run(requests []int64) float64 {
	hits := 0
	for _, id := range requests {
		if p.read(id) {
			hits++
		}
	}
	return float64(hits) / float64(len(requests))
}

// kept is the share of some blocks that is cached.
func (p *paper) kept(ids []int64) float64 {
	n := 0
	for _, id := range ids {
		if p.blocks[id] != nil {
			n++
		}
	}
	return float64(n) / float64(len(ids))
}

// TestTraces runs each policy on each trace, and says what has to be true of the hit ratios. With -docs it puts them
// into docs/internals/performance.md.
func TestTraces(t *testing.T) {
	need.Long(t, "uses much processor time")
	ratios := map[string]map[string]float64{}
	for _, trace := range traces {
		ratios[trace.name] = map[string]float64{}
		requests := trace.requests(rand.New(rand.NewPCG(1, 2)))
		ratios[trace.name][belady] = optimum(requests, paperHigh)
		for _, policy := range []string{ADAPTIVE, TINYLFU, LRU, NONE} {
			quota := int64(paperBlocks / 2 * mib)
			if policy == NONE { // which knows no watermarks
				quota = paperHigh / 2 * mib
			}
			p := newPaper(policy, quota, quota)
			ratios[trace.name][policy] = p.run(requests)
			for _, d := range p.cache.dirs {
				ranked := 0
				for range d.mu.policy.coldest() {
					ranked++
				}
				if int64(ranked)*mib != d.mu.used || d.mu.used > d.quota.Load() {
					t.Errorf("%s, %s: %d blocks of a MiB ranked, %d bytes used of %d", trace.name, policy, ranked, d.mu.used, d.quota.Load())
				}
			}
		}
		r := ratios[trace.name]
		t.Logf("%-17s ADAPTIVE %.3f  TINYLFU %.3f  LRU %.3f  NONE %.3f  optimum %.3f", trace.name, r[ADAPTIVE], r[TINYLFU], r[LRU], r[NONE], r[belady])
		if best := max(r[TINYLFU], r[LRU], r[NONE]); r[ADAPTIVE] < 0.9*best {
			t.Errorf("%s: ADAPTIVE has %.3f, less than 0.9 of %.3f", trace.name, r[ADAPTIVE], best)
		}
	}
	for _, want := range []struct {
		trace, better, than string
		by                  float64
	}{
		{"zipf-0.9", TINYLFU, LRU, 0.05},
		{"zipf-1.1", TINYLFU, LRU, 0.01},
		{"scans", TINYLFU, LRU, 0.02},
		{"epochs-shuffled", TINYLFU, LRU, 0.05},
		{"epochs-in-order", TINYLFU, LRU, 0.20},
		{"epochs-and-model", TINYLFU, LRU, 0.05},
		{"epochs-shuffled", NONE, TINYLFU, 0},
		{"hot-set-moves", TINYLFU, NONE, 0.30},
		{"hot-set-moves", TINYLFU, LRU, -0.10},
		{"hot-set-runs", LRU, TINYLFU, 0},
	} {
		r := ratios[want.trace]
		if r[want.better] < r[want.than]+want.by {
			t.Errorf("%s: %s has %.3f, %s %.3f, want a difference of %.2f", want.trace, want.better, r[want.better], want.than, r[want.than], want.by)
		}
	}
	if *docs != "" {
		if err := publishRatios(filepath.Join(*docs, "internals", "performance.md"), ratios); err != nil {
			t.Fatal(err)
		}
	}
}

// publishRatios writes the table into the document, between its marks.
func publishRatios(path string, ratios map[string]map[string]float64) error {
	const begin, end = "<!-- traces -->\n", "<!-- end of traces -->"
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	head, rest, found := strings.Cut(string(document), begin)
	_, tail, closed := strings.Cut(rest, end)
	if !found || !closed {
		return fmt.Errorf("%s has no place %q", path, strings.TrimSpace(begin))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %s; the same touches give the same figures everywhere.\n\n", time.Now().Format("2006-01-02"), runtime.Version())
	b.WriteString("| trace | what is asked for | ADAPTIVE | TINYLFU | LRU | NONE | optimum |\n|---|---|--:|--:|--:|--:|--:|\n")
	for _, trace := range traces {
		r := ratios[trace.name]
		fmt.Fprintf(&b, "| %s | %s | %.3f | %.3f | %.3f | %.3f | %.3f |\n", trace.name, trace.what, r[ADAPTIVE], r[TINYLFU], r[LRU], r[NONE], r[belady])
	}
	return os.WriteFile(path, []byte(head+begin+b.String()+end+tail), 0o644)
}

// TestAScanDoesNotEmptyTheHotSet, and does under LRU. Each scan is three times the cache. A few hot blocks may be lost
// to those of the scan that share all their counters in the sketch with others.
func TestAScanDoesNotEmptyTheHotSet(t *testing.T) {
	hot := numbers(0, 400)
	for policy, most := range map[string]bool{ADAPTIVE: true, TINYLFU: true, LRU: false} {
		p := newPaper(policy, paperBlocks/2*mib, paperBlocks/2*mib)
		for i := range int64(5) {
			for range 3 {
				p.run(hot)
			}
			p.run(numbers(10_000*(i+1), 3*paperBlocks))
			kept := p.kept(hot)
			if most && kept < 0.98 || !most && kept > 0 {
				t.Errorf("%s: %.3f of the hot set left after scan %d", policy, kept, i+1)
			}
		}
	}
}
