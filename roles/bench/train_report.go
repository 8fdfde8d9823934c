package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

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

func (r *trainReport) writeJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(r)
}

func (r *trainReport) writeTable(w io.Writer, m model) error {
	var b strings.Builder
	first := r.FirstEpoch
	fmt.Fprintf(&b, "goosefs %s, %d processors, %s\n", r.Version, r.CPUs, r.Time.Format(time.DateTime))
	fmt.Fprintf(&b, "%s: an accelerator takes %s files/s, and counts as busy from %.0f %% utilization\n", m.title, figure(m.demand()), 100*m.pass)
	fmt.Fprintf(&b, "%s (%s): %s files, %s, listed in %s s\n", r.Folder.Path, r.Folder.FileSystem, commas(int64(first.Files)), bytesText(first.Bytes), figure(r.ListSeconds))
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
