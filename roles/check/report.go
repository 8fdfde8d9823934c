package check

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"goosefs/internal/secrets"
	"goosefs/ufs"
)

// report is the result of goosefs check. It has no options, and so none of their secrets.
type report struct {
	Source      string        `json:"source"`
	Kind        string        `json:"kind"`
	Failed      int           `json:"failed"`
	Warnings    int           `json:"warnings"`
	Interrupted bool          `json:"interrupted"`
	Checks      []ufs.Finding `json:"checks"`
}

// newReport counts the findings. A store may repeat a secret in a refusal, so each of hidden is masked.
func newReport(source, kind string, findings []ufs.Finding, hidden []string) report {
	mask := func(text string) string {
		for _, secret := range hidden {
			text = strings.ReplaceAll(text, secret, "******")
		}
		return secrets.MaskSignatures(strings.Join(strings.Fields(text), " "))
	}
	source, _, _ = strings.Cut(secrets.MaskURI(source), "?") // the query of a web source may be a signature
	r := report{Source: source, Kind: kind, Checks: findings}
	for i, f := range findings {
		switch r.Checks[i].Detail = mask(f.Detail); f.Status {
		case ufs.CheckFailed:
			r.Failed++
		case ufs.CheckWarning:
			r.Warnings++
		}
	}
	return r
}

func (r report) writeJSON(w io.Writer) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false)
	return out.Encode(r)
}

// writeTable ends with the line that GooseFS's command ends with.
func (r report) writeTable(w io.Writer) error {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CHECK\tRESULT\tDETAIL")
	for _, f := range r.Checks {
		fmt.Fprintf(table, "%s\t%s\t%s\n", f.Name, f.Status, f.Detail)
		if f.Meaning != "" {
			fmt.Fprintf(table, "\t\tmeans: %s\n", f.Meaning)
		}
		if f.Remedy != "" {
			fmt.Fprintf(table, "\t\tfix: %s\n", f.Remedy)
		}
	}
	table.Flush()
	for line := range strings.Lines(text.String()) {
		fmt.Fprintln(w, strings.TrimRight(line, " \n"))
	}
	outcome := "completed"
	if r.Interrupted {
		outcome = "interrupted"
	}
	_, err := fmt.Fprintf(w, "Tests %s with %d failed.\n", outcome, r.Failed)
	return err
}
