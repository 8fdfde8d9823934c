package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// trainOptions is the command line of `goosefs bench train`.
type trainOptions struct {
	model        model
	dir          string
	lay          bool // dir is filled, not read
	size         int64
	files        int // 0: all
	accelerators int // 0: search
	steps        int
	json         bool
}

func trainCommand(d Deps) *cli.Command {
	return &cli.Command{
		Name:      "train",
		Usage:     "measure how many accelerators a folder keeps busy in a training job",
		UsageText: "goosefs bench train DIR [--model retinanet|unet3d] [options]\ngoosefs bench train --lay DIR [--model retinanet|unet3d] [--size SIZE]",
		Description: "It imitates the readers of MLPerf Storage v3.0 on all files below DIR, and writes nothing there. The result is not an official one.\n" +
			"A first epoch reads each file once. Then simulated B200 accelerators take shuffled batches, and their number is raised until they\n" +
			"wait too long. A trial takes about 25 s for retinanet, and 85 s for unet3d.\n\n" +
			"--lay creates files of the model's sizes. For a read-only mount, lay them in its source.\n\n" +
			"Examples:\n" +
			"  goosefs bench train /mnt/data/images\n" +
			"  goosefs bench train --lay /srv/source/unet3d --model unet3d --size 200GiB\n" +
			"  goosefs bench train /mnt/goosefs/data/unet3d --model unet3d --accelerators 2",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "model", Value: "retinanet", Usage: "retinanet reads files of 315 KiB, unet3d files of about 140 MiB"},
			&cli.IntFlag{Name: "accelerators", Usage: "try only this number", DefaultText: "find the most"},
			&cli.IntFlag{Name: "steps", Value: officialSteps, Usage: "steps of a trial"},
			&cli.IntFlag{Name: "files", Usage: "read only so many files, the first by name", DefaultText: "all"},
			&cli.BoolFlag{Name: "json", Usage: "print the result as JSON"},
			&cli.StringFlag{Name: "lay", Usage: "only create a dataset, in this new or empty folder"},
			&cli.StringFlag{Name: "size", Value: "4GiB", Usage: "size of the dataset that --lay creates"},
		},
		Action: func(c *cli.Context) error {
			o, err := trainOptionsOf(c)
			if err != nil {
				return cli.Exit("goosefs bench train: "+err.Error(), 2)
			}
			ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			context.AfterFunc(ctx, stop) // a second signal does not wait for a file system that is stuck
			switch err := runTrain(ctx, c.App, o, d.Version); {
			case err == nil:
				return nil
			case ctx.Err() != nil:
				return cli.Exit("interrupted", 130)
			default:
				return cli.Exit("goosefs bench train: "+err.Error(), 1)
			}
		},
	}
}

func trainOptionsOf(c *cli.Context) (o trainOptions, err error) {
	folders := c.Args().Slice()
	m, known := findModel(c.String("model"))
	size, badSize := conf.ParseSize(c.String("size"))
	o = trainOptions{
		model: m, lay: c.IsSet("lay"), size: size, files: c.Int("files"), accelerators: c.Int("accelerators"), steps: c.Int("steps"), json: c.Bool("json"),
	}
	if o.lay {
		folders = append(folders, c.String("lay"))
	}
	switch {
	case o.lay && (len(folders) > 1 || c.IsSet("files") || c.IsSet("accelerators") || c.IsSet("steps") || o.json):
		return o, errors.New("--lay takes only --model and --size: measure the files by another command")
	case len(folders) == 0 || folders[0] == "":
		return o, errors.New("name a folder")
	case len(folders) > 1:
		return o, fmt.Errorf("unexpected %q", folders[1])
	case !known:
		return o, fmt.Errorf("--model %s: want retinanet or unet3d", c.String("model"))
	case !o.lay && c.IsSet("size"):
		return o, errors.New("--size is for --lay: --files limits what is read")
	case badSize != nil || size < 1:
		return o, fmt.Errorf("--size %s: want a size above 0, such as 4GiB", c.String("size"))
	case c.IsSet("files") && o.files < 1:
		return o, fmt.Errorf("--files %d: want at least 1", o.files)
	case c.IsSet("accelerators") && (o.accelerators < 1 || o.accelerators > maxAccelerators):
		return o, fmt.Errorf("--accelerators %d: want 1 to %d", o.accelerators, maxAccelerators)
	case o.steps <= 2*m.readers:
		return o, fmt.Errorf("--steps %d: want more than the %d that the readers are ahead", o.steps, 2*m.readers)
	}
	o.dir = folders[0]
	return o, nil
}

func runTrain(ctx context.Context, app *cli.App, o trainOptions, version string) error {
	p := newProgress(app.ErrWriter)
	if o.lay {
		files, bytes, err := laySamples(ctx, o.model, o.dir, o.size, p)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(app.Writer, "%s has %s files for %s, %s\n", o.dir, cmdline.Commas(int64(files)), o.model.title, bytesText(bytes))
		return err
	}
	report, err := train(ctx, o, p)
	if err != nil {
		return err
	}
	report.Version = version
	if o.json {
		return writeJSON(app.Writer, report)
	}
	return report.writeTable(app.Writer, o.model)
}

// train lists the folder, reads the first epoch, and runs the trials.
func train(ctx context.Context, o trainOptions, p *progress) (*trainReport, error) {
	var host unix.Sysinfo_t
	err := unix.Sysinfo(&host)
	if err != nil {
		return nil, fmt.Errorf("cannot tell the host's memory: %w", err)
	}
	r := &trainReport{Time: time.Now(), CPUs: runtime.NumCPU(), Folder: Folder{Path: o.dir, FileSystem: fileSystem(o.dir)}, Model: o.model.name}
	began := time.Now()
	names, err := listSamples(ctx, o.dir, o.files)
	if err != nil {
		return nil, err
	}
	r.ListSeconds = time.Since(began).Seconds()
	t := &trainer{model: o.model, files: len(names), sampler: newSampler(names), read: readSample, buffer: int(min(o.model.meanSize, 1<<20)), progress: p}
	r.FirstEpoch, err = t.firstEpoch(ctx)
	if err != nil {
		return nil, err
	}
	for n := max(o.accelerators, 1); n > 0; n = nextTrial(r.Trials) {
		trial, err := t.trial(ctx, n, o.steps)
		if err != nil {
			return nil, err
		}
		r.Trials = append(r.Trials, trial)
		if o.accelerators > 0 {
			break
		}
		p.say("trial with %d: %.1f %% utilization", n, 100*trial.Utilization)
	}
	r.Busy, _ = busiest(r.Trials)
	r.Notes = trainNotes(o.model, r.FirstEpoch, o.steps, int64(host.Totalram)*int64(host.Unit))
	return r, nil
}

// trainReport is what `goosefs bench train` found.
type trainReport struct {
	Version     string       `json:"version"`
	Time        time.Time    `json:"time"`
	CPUs        int          `json:"cpus"`
	Folder      Folder       `json:"folder"`
	Model       string       `json:"model"`
	ListSeconds float64      `json:"listSeconds"`
	FirstEpoch  trainEpoch   `json:"firstEpoch"`
	Trials      []trainTrial `json:"trials"`
	Busy        int          `json:"busyAccelerators"` // the most that passed a trial
	Notes       []string     `json:"notes"`
}

// trainNotes says how a run differs from an official one, on a host with so much memory.
func trainNotes(m model, data trainEpoch, steps int, memory int64) []string {
	notes := []string{"This is no official MLPerf result: it imitates the benchmark's readers, and decodes nothing."}
	if data.Bytes < officialMemories*memory {
		notes = append(notes, fmt.Sprintf("The files have %s, and this host has %s of memory, which may have served the trials. MLPerf asks for %d times the memory.",
			bytesText(data.Bytes), bytesText(memory), officialMemories))
	}
	if mean := data.Bytes / int64(data.Files); mean < m.meanSize*4/5 || mean > m.meanSize*5/4 {
		notes = append(notes, fmt.Sprintf("The files have %s on average, and those of %s have %s. The result holds only for these files.",
			bytesText(mean), m.title, bytesText(m.meanSize)))
	}
	if steps < officialSteps {
		notes = append(notes, fmt.Sprintf("Trials of %d steps flatter, because the readers start ahead. MLPerf asks for %d.", steps, officialSteps))
	}
	return notes
}

// verdict is the result in a sentence.
func (r *trainReport) verdict() string {
	passed, failed := busiest(r.Trials)
	switch {
	case failed == 1:
		return "keeps no accelerator busy"
	case passed == 0:
		return fmt.Sprintf("does not keep %d accelerators busy", failed)
	}
	count := fmt.Sprintf("%d accelerators", passed)
	if passed == 1 {
		count = "1 accelerator"
	}
	if failed == 0 {
		count = "at least " + count
	}
	return "keeps " + count + " busy"
}

func (r *trainReport) writeTable(w io.Writer, m model) error {
	var b strings.Builder
	first := r.FirstEpoch
	fmt.Fprintf(&b, "goosefs %s, %d processors, %s\n", r.Version, r.CPUs, r.Time.Format(time.DateTime))
	fmt.Fprintf(&b, "%s: an accelerator takes %s files/s, and counts as busy from %.0f %% utilization\n", m.title, figure(m.demand()), 100*m.pass)
	fmt.Fprintf(&b, "%s (%s): %s files, %s, listed in %s s\n", r.Folder.Path, r.Folder.FileSystem, cmdline.Commas(int64(first.Files)), bytesText(first.Bytes), figure(r.ListSeconds))
	fmt.Fprintf(&b, "first epoch, without compute time: %s s, %s files/s, %s MB/s\n\n",
		figure(first.Seconds), figure(float64(first.Files)/first.Seconds), figure(float64(first.Bytes)/1e6/first.Seconds))
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "accelerators\tsteps\tutilization\tfiles/s\tMB/s\tbusy\t\n")
	for _, t := range r.Trials {
		busy := "no"
		if t.Passed {
			busy = "yes"
		}
		fmt.Fprintf(table, "%d\t%d\t%.1f %%\t%s\t%s\t%s\t\n", t.Accelerators, t.Steps, 100*t.Utilization, figure(t.FilesPerSecond), figure(t.BytesPerSecond/1e6), busy)
	}
	table.Flush()
	fmt.Fprintf(&b, "\nAfter the first epoch, %s %s.\n%s\n", r.Folder.Path, r.verdict(), strings.Join(r.Notes, "\n"))
	_, err := io.WriteString(w, b.String())
	return err
}
