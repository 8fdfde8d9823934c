package bench

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// simulated is a trainer over 100 files of 1,000 bytes. A read calls wait.
func simulated(name string, wait func() error) *trainer {
	m, _ := findModel(name)
	names := make([]string, 100)
	read := func(context.Context, string, []byte) (int64, error) { return 1000, wait() }
	return &trainer{model: m, files: len(names), sampler: newSampler(names), read: read, progress: newProgress(io.Discard)}
}

// limited is a store that delivers so many files a second to all readers together.
func limited(filesPerSecond float64) func() error {
	turn := make(chan struct{}, 1)
	return func() error {
		turn <- struct{}{}
		time.Sleep(time.Duration(float64(time.Second) / filesPerSecond))
		<-turn
		return nil
	}
}

func TestTrialsFindWhatAStoreDelivers(t *testing.T) {
	for _, c := range []struct {
		model string
		rate  float64
		want  int
	}{
		{"retinanet", 400, 0}, {"retinanet", 450, 1}, // one takes 505 files/s, and passes with 429
		{"unet3d", 210, 5}, // one takes 43.2, and passes with 38.9
	} {
		synctest.Test(t, func(t *testing.T) {
			job := simulated(c.model, limited(c.rate))
			var trials []trainTrial
			for n := nextTrial(nil); n > 0; n = nextTrial(trials) {
				trial, err := job.trial(t.Context(), n, officialSteps)
				if err != nil {
					t.Fatal(err)
				}
				if trial.Passed != (trial.Utilization >= job.model.pass) || math.Abs(trial.BytesPerSecond/trial.FilesPerSecond-1000) > 1e-6 {
					t.Errorf("%+v: %+v", c, trial)
				}
				if want := min(c.rate, float64(n)*job.model.demand()); trial.Passed && math.Abs(trial.FilesPerSecond/want-1) > 0.02 {
					t.Errorf("%+v: %+v, want %.0f files/s", c, trial, want)
				}
				trials = append(trials, trial)
			}
			if passed, failed := busiest(trials); passed != c.want || failed != c.want+1 {
				t.Errorf("%+v: %+v", c, trials)
			}
		})
	}
}

// An accelerator has only its own 8 readers, so a store that takes 40 ms for a file gives it 200 files/s.
func TestLatencyStarvesAnAccelerator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := simulated("retinanet", func() error { time.Sleep(40 * time.Millisecond); return nil })
		trial, err := job.trial(t.Context(), 2, officialSteps)
		if err != nil || trial.Passed || trial.Steps > 100 || math.Abs(trial.FilesPerSecond/400-1) > 0.05 {
			t.Errorf("%+v, %v", trial, err)
		}
	})
}

func TestReadersStayTwoBatchesAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		job := simulated("unet3d", func() error { reads.Add(1); return nil })
		var running sync.WaitGroup
		running.Go(func() {
			trial, err := job.trial(t.Context(), 3, 21)
			if err != nil || trial.Utilization != 1 || trial.Steps != 21 || reads.Load() != 3*21*7 {
				t.Errorf("%+v after %d reads, %v", trial, reads.Load(), err)
			}
		})
		synctest.Wait()
		if got := reads.Load(); got != 3*(1+2*4)*7 {
			t.Errorf("%d reads during the first step", got)
		}
		running.Wait()
	})
}

func TestFailedReadEndsTraining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		job := simulated("retinanet", func() error {
			if n := reads.Add(1); n == 50 || n == 2000 {
				return syscall.EIO
			}
			return nil
		})
		_, first := job.firstEpoch(t.Context())
		_, later := job.trial(t.Context(), 1, officialSteps)
		if first != syscall.EIO || later != syscall.EIO {
			t.Errorf("first epoch: %v; trial: %v", first, later)
		}
	})
}

func TestSearchEndsAtEachCount(t *testing.T) {
	for limit := range maxAccelerators + 2 {
		var trials []trainTrial
		for n := nextTrial(nil); n > 0 && len(trials) < 20; n = nextTrial(trials) {
			trials = append(trials, trainTrial{Accelerators: n, Passed: n <= limit})
		}
		if passed, _ := busiest(trials); passed != min(limit, maxAccelerators) || len(trials) == 20 {
			t.Errorf("%d: %+v", limit, trials)
		}
	}
}

func TestSamplerShufflesEachEpoch(t *testing.T) {
	names := strings.Split("abcdefghijklmnop", "")
	s, before := newSampler(names), names
	for range 3 {
		var epoch []string
		for range names {
			epoch = append(epoch, s.next())
		}
		if slices.Equal(epoch, before) || !slices.Equal(slices.Sorted(slices.Values(epoch)), names) {
			t.Errorf("%v after %v", epoch, before)
		}
		before = epoch
	}
}

func TestSizesOfUNet3D(t *testing.T) {
	m, _ := findModel("unet3d")
	sizes := m.sizes(7200 * m.meanSize)
	if n := len(sizes); n < 7100 || n > 7300 || slices.Min(sizes) != m.meanSize-2*m.sizeDeviation || slices.Max(sizes) != m.meanSize+2*m.sizeDeviation {
		t.Errorf("%d files of %d to %d bytes", n, slices.Min(sizes), slices.Max(sizes))
	}
}

func TestBadTrainCommandLines(t *testing.T) {
	dir := t.TempDir()
	for _, err := range []error{os.Mkdir(dir+"/empty", 0o755), os.Mkdir(dir+"/broken", 0o755), os.Symlink("gone", dir+"/broken/link"), os.WriteFile(dir+"/file", nil, 0o644)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"", 2, "name a folder"},
		{"--lay=", 2, "name a folder"},
		{"DIR /y", 2, `unexpected "/y"`},
		{"DIR --model bert", 2, "--model bert: want retinanet or unet3d"},
		{"DIR --size 1GiB", 2, "--size is for --lay"},
		{"DIR --files 0", 2, "--files 0: want at least 1"},
		{"DIR --accelerators 0", 2, "--accelerators 0: want 1 to 512"},
		{"DIR --accelerators 513", 2, "--accelerators 513: want 1 to 512"},
		{"DIR --steps 16", 2, "--steps 16: want more than the 16"},
		{"DIR --lay DIR/new", 2, "--lay takes only --model and --size"},
		{"--lay DIR/new --files 5", 2, "--lay takes only --model and --size"},
		{"--lay DIR/new --size big", 2, "--size big: want a size above 0"},
		{"--lay DIR/new --size 1KiB", 1, "--size 1 KiB is too small: a file of RetinaNet has about 315.4 KiB"},
		{"--lay DIR/empty --size 1000000TiB", 1, "are free: choose a smaller --size"},
		{"--lay DIR --size 1MiB", 1, "holds other files"},
		{"--lay DIR/new/deeper", 1, "no such file or directory"},
		{"DIR/new", 1, "no such file or directory"},
		{"DIR/file", 1, "not a directory"},
		{"DIR/empty", 1, "has no files"},
		{"DIR/broken", 1, "link: no such file or directory"},
	} {
		text, code := executeBench(t, strings.Fields("train "+strings.ReplaceAll(c.args, "DIR", dir))...)
		if code != c.code || !strings.HasPrefix(text, "goosefs bench train: ") || !strings.Contains(text, c.want) {
			t.Errorf("%s: %d, %q; want %d, %q", c.args, code, text, c.code, c.want)
		}
	}
}

func TestInterruptedLayLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	m, _ := findModel("retinanet")
	_, _, err := laySamples(ctx, m, dir+"/data", 1<<20, newProgress(io.Discard))
	left, _ := os.ReadDir(dir)
	if !errors.Is(err, context.Canceled) || len(left) > 0 {
		t.Errorf("%v; left %v", err, left)
	}
}

func TestReadSampleFails(t *testing.T) {
	dir := t.TempDir()
	for name, want := range map[string]error{dir: syscall.EISDIR, dir + "/gone": syscall.ENOENT} {
		_, err := readSample(t.Context(), name, make([]byte, 1))
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}

// The command reads what it has laid and other files alike, also through links, and skips what is no file.
func TestTrainCommand(t *testing.T) {
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	text, code := executeBench(t, "train", "--lay", data, "--size", "1MiB")
	if code != 0 || text != data+" has 3 files for RetinaNet, 946.2 KiB\n" {
		t.Fatalf("%d, %q", code, text)
	}
	for _, err := range []error{
		os.WriteFile(dir+"/own", []byte("12345"), 0o444), os.Symlink("../own", data+"/link"), os.Symlink(".", data+"/loop"),
		syscall.Mkfifo(data+"/pipe", 0o644), os.Symlink("data", dir+"/alias"),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for args, want := range map[string]trainEpoch{"": {Files: 4, Bytes: 3*322_957 + 5}, "--files 2": {Files: 2, Bytes: 2 * 322_957}} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			text, code := executeBench(t, strings.Fields("train "+dir+"/alias --accelerators 1 --steps 17 --json "+args)...)
			var r trainReport
			err := json.Unmarshal([]byte(text), &r)
			if err != nil || code != 0 || r.FirstEpoch.Files != want.Files || r.FirstEpoch.Bytes != want.Bytes ||
				len(r.Trials) != 1 || r.Trials[0].BytesPerSecond <= 0 || !strings.Contains(r.Notes[0], "no official") {
				t.Errorf("%d, %v, %s", code, err, text)
			}
		})
	}
}

func TestTrainTable(t *testing.T) {
	m, _ := findModel("retinanet")
	r := trainReport{
		Version: "1.0", Time: time.Date(2026, 3, 7, 1, 2, 3, 0, time.UTC), CPUs: 2, Folder: Folder{Path: "/mnt", FileSystem: "ext4"}, ListSeconds: 0.5,
		FirstEpoch: trainEpoch{Files: 10_000, Bytes: 1 << 30, Seconds: 4},
		Trials:     []trainTrial{{1, 100, 0.999, 504, 54e6, true}, {2, 40, 0.6, 606, 65e6, false}},
	}
	r.Notes = trainNotes(m, r.FirstEpoch, 100, 8<<30)
	var got strings.Builder
	err := r.writeTable(&got, m)
	const want = `goosefs 1.0, 2 processors, 2026-03-07 01:02:03
RetinaNet: an accelerator takes 505 files/s, and counts as busy from 85 % utilization
/mnt (ext4): 10,000 files, 1 GiB, listed in 0.50 s
first epoch, without compute time: 4.00 s, 2,500 files/s, 268 MB/s

  accelerators  steps  utilization  files/s  MB/s  busy
             1    100       99.9 %      504  54.0   yes
             2     40       60.0 %      606  65.0    no

After the first epoch, /mnt keeps 1 accelerator busy.
This is no official MLPerf result: it imitates the benchmark's readers, and decodes nothing.
The files have 1 GiB, and this host has 8 GiB of memory, which may have served the trials. MLPerf asks for 5 times the memory.
The files have 104.9 KiB on average, and those of RetinaNet have 315.4 KiB. The result holds only for these files.
Trials of 100 steps flatter, because the readers start ahead. MLPerf asks for 500.
`
	if err != nil || got.String() != want {
		t.Errorf("%v; got\n%s\nwant\n%s", err, got.String(), want)
	}
	if notes := trainNotes(m, trainEpoch{Files: 1_170_301, Bytes: 1_170_301 * m.meanSize}, officialSteps, 64<<30); len(notes) != 1 {
		t.Errorf("a run of full size has the notes %q", notes)
	}
	for want, trial := range map[string]trainTrial{
		"keeps no accelerator busy": {Accelerators: 1}, "does not keep 8 accelerators busy": {Accelerators: 8},
		"keeps at least 8 accelerators busy": {Accelerators: 8, Passed: true},
	} {
		if got := (&trainReport{Trials: []trainTrial{trial}}).verdict(); got != want {
			t.Errorf("%+v: %s", trial, got)
		}
	}
}
