package calls

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"goosefs/internal/client"

	"golang.org/x/sync/errgroup"
)

// cancelJobs has two clients cancel a load, a copy and a move at some moment. Both must learn the same end, which never changes
// afterwards. No file may be lost, and no incomplete copy left.
func (w world) cancelJobs(t *testing.T) {
	const files, size = 8, 1000
	ctx, f, dice := t.Context(), w.Client(), rand.New(rand.NewPCG(w.seed, 100))
	for _, kind := range []string{"load", "copy", "move"} {
		from, to := "/"+kind, "/"+kind+"-target"
		for i := range files {
			w.bucket.Put(fmt.Sprint(kind, "/", i), make([]byte, size))
		}
		_, err := f.Stat(ctx, from, client.StatOptions{Sync: true})
		must(t, err)
		var job client.Job
		if kind == "load" {
			job, err = f.StartLoad(ctx, from, client.LoadOptions{Bandwidth: 2 * size})
		} else {
			job, err = f.StartCopy(ctx, from, to, client.CopyOptions{Move: kind == "move", Files: 2, Batch: 1, Bandwidth: 2 * size, Type: client.AsyncThrough})
		}
		must(t, err)
		time.Sleep(time.Duration(dice.IntN(5))*time.Second + time.Duration(dice.IntN(100)-50)*time.Millisecond) // progress is logged on full seconds
		var told [2]client.Job
		var cancels errgroup.Group
		for i := range told {
			cancels.Go(func() (err error) {
				told[i], err = f.CancelJob(ctx, job.ID)
				return err
			})
		}
		must(t, cancels.Wait())
		time.Sleep(10 * time.Second)
		must(t, f.Flush(ctx, "/", nil))
		job, err = f.Job(ctx, job.ID)
		must(t, err)
		t.Logf("%s: %s after %d files", kind, job.Status, job.Files)
		for _, j := range told {
			if j.Status != job.Status || j.Files != job.Files || j.Status != "CANCELED" && (j.Status != "COMPLETED" || j.Files != files) {
				t.Errorf("%s: a client was told %s after %d files; %s", kind, j.Status, j.Files, j.Reason)
			}
		}
		for i := range files {
			source, target := fmt.Sprint(from, "/", i), fmt.Sprint(to, "/", i)
			if o := cmp.Or(w.bucket.Objects()[source[1:]], w.bucket.Objects()[target[1:]]); o == nil || len(o.Data) != size {
				t.Errorf("%s is lost", source)
			}
			if info, err := f.Stat(ctx, target, client.StatOptions{}); err == nil && info.Length != size {
				t.Errorf("%s is left incomplete", target)
			}
		}
	}
}
