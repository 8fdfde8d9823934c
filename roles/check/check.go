package check

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"text/tabwriter"
	"time"

	"goosefs/internal/secrets"
	"goosefs/ufs"
	"goosefs/ufs/contract"
	"goosefs/ufs/link"

	"golang.org/x/sync/errgroup"
)

const (
	checksAtOnce = 8
	checkTimeout = 3 * time.Minute
	// lateRequests is how long a request that was interrupted may still take effect in a store.
	lateRequests = time.Second
)

// bucket is a source whose single requests can be examined.
type bucket interface {
	Prober(dir string) ufs.Prober
}

// examination is one run of the checks on a source.
//
// It goes in steps: the source is listed, read, written and deleted from, and each step needs the one before. So credentials that only read
// get the checks that only read, and those that cannot delete leave one directory behind, and no more.
type examination struct {
	u      ufs.UFS
	w      writable                          // u, once the directory is being made; nil: it cannot be changed
	open   func(dir string) (ufs.UFS, error) // the same source, from one of its directories on
	dir    string                            // that all writes go into
	prober ufs.Prober                        // nil: the source is no bucket

	mu     sync.Mutex
	opened []ufs.UFS
}

func newExamination(u ufs.UFS, open func(dir string) (ufs.UFS, error)) *examination {
	e := &examination{u: u, open: open, dir: ufs.CheckDirPrefix + rand.Text()}
	if b, is := u.(bucket); is {
		e.prober = b.Prober(e.dir)
	}
	return e
}

// checks are those between the steps.
func (e *examination) checks() []ufs.Check {
	all := []ufs.Check{{Name: "readFile", Run: func(ctx context.Context) ufs.Finding {
		found, err := readFile(ctx, e.u)
		if err == nil && !found {
			return ufs.Finding{Status: ufs.CheckSkipped, Detail: "there is no file near the top"}
		}
		return judge(err, "files cannot be read")
	}}}
	for _, t := range tests() {
		all = append(all, e.inDirectory(t.name, "such changes do not reach the source as they should", func(ctx context.Context, dir string) error { return t.run(ctx, e.w, dir) }))
	}
	for _, t := range suiteTests() {
		all = append(all, e.inDirectory(t.name, t.meaning, func(ctx context.Context, dir string) error {
			u, err := e.open(dir)
			if err != nil {
				return err
			}
			e.mu.Lock()
			e.opened = append(e.opened, u)
			e.mu.Unlock()
			return contract.Try(ctx, t.test, u)
		}))
	}
	if e.prober != nil {
		all = append(all, e.prober.Checks()...)
	}
	return all
}

// suiteTest is a test of the suites that every kind of source passes.
type suiteTest struct{ name, test, meaning string }

func suiteTests() []suiteTest {
	return []suiteTest{
		{"lookups", "Stat", "files or directories can be missed"},
		{"ranges", "Ranges", "reads can fail or return wrong bytes"},
		{"changedFile", "Change", "a read can mix two versions of a file"},
		{"removedFile", "Gone", "removed files or directories stay visible"},
		{"repeatedWrite", "PutFile", "a write that is repeated after a failure can go wrong"},
		{"writeConflict", "PutConflict", "another program's file can be lost"},
		{"largeFile", "Upload", "large files do not reach the source as they should"},
		{"repeatedMove", "MoveFile", "a rename that is repeated after a failure can go wrong"},
		{"moveConflict", "MoveConflict", "a rename can replace another program's file"},
		{"moveDirectory", "MoveDir", "a renamed directory does not arrive as it should"},
		{"deleteConflict", "RemoveFiles", "a removal can take another program's file"},
	}
}

// inDirectory makes a check of a test that has a directory to itself.
func (e *examination) inDirectory(name, meaning string, test func(ctx context.Context, dir string) error) ufs.Check {
	return ufs.Check{Name: name, Writes: true, Run: func(ctx context.Context) ufs.Finding {
		err := e.w.PutDir(ctx, e.dir+"/"+name, 0o755)
		if err == nil {
			err = test(ctx, e.dir+"/"+name)
		}
		if err == errors.ErrUnsupported {
			return ufs.Finding{Status: ufs.CheckSkipped, Detail: "it does not apply to this kind of source"}
		}
		found := judge(err, meaning)
		if err != nil && found.Remedy == "" && !ufs.Retryable(err) {
			found.Remedy = "if no other finding explains it, mount the source read-only"
		}
		return found
	}}
}

// judge turns an error into a finding.
func judge(err error, meaning string) ufs.Finding {
	if err == nil {
		return ufs.Finding{Status: ufs.CheckPassed}
	}
	found := ufs.Finding{Status: ufs.CheckFailed, Meaning: meaning}
	found.Detail, found.Remedy = ufs.CutAdvice(err.Error())
	reason, _ := errors.AsType[*ufs.Reason](err)
	switch {
	case found.Remedy != "":
	case reason != nil && reason.Source:
		found.Remedy = "correct the source's name, endpoint or credentials"
	case ufs.Retryable(err):
		found.Remedy = "check the endpoint and the network, and try again"
	case denied(err):
		found.Remedy = "give masters and workers credentials, or a user, with that right"
	}
	return found
}

func (e *examination) tryList(ctx context.Context) ufs.Finding {
	err := listSome(ctx, e.u)
	found := judge(err, "the source cannot be mounted")
	if found.Remedy == "" && e.prober != nil && ufs.Refused(err) {
		found.Remedy = "check the region; for an S3 store without ListObjectsV2, set goosefs.underfs.s3.list.objects.v1=true"
	}
	return found
}

func denied(err error) bool {
	return slices.Contains([]syscall.Errno{syscall.EACCES, syscall.EPERM}, ufs.Errno(err))
}

// run makes the steps and the given checks, and cleans up, also after the context has ended.
func (e *examination) run(ctx context.Context, checks []ufs.Check) (findings []ufs.Finding) {
	step := func(name string, found ufs.Finding) bool {
		found.Name = name
		findings = append(findings, interrupted(ctx, found))
		return found.Status == ufs.CheckPassed
	}
	if !step("list", e.tryList(ctx)) {
		return findings
	}
	var err error
	e.w, err = makeDir(ctx, e.u, e.dir)
	writing, readOnly := judge(err, "the source can only be mounted read-only"), denied(err) || ufs.Errno(err) == syscall.EROFS
	if readOnly {
		writing.Status, writing.Detail = ufs.CheckWarning, "the source is read-only"
	}
	if !step("write", writing) || !step("delete", e.tryDelete(ctx)) {
		checks = slices.DeleteFunc(checks, func(c ufs.Check) bool { return c.Writes })
	}
	findings = append(findings, runAll(ctx, checks)...)
	if !readOnly {
		findings = append(findings, e.cleanUp(ctx))
	}
	return findings
}

func (e *examination) tryDelete(ctx context.Context) ufs.Finding {
	_, err := e.u.Stat(ctx, e.dir) // a store that does not list it would hide the next one from the cleanup
	if err == nil {
		err = e.w.PutDir(ctx, e.dir+"/delete", 0o755)
	}
	if err == nil {
		err = e.w.Remove(ctx, e.dir+"/delete")
	}
	if ufs.Errno(err) == syscall.ENOENT {
		return ufs.Finding{Status: ufs.CheckFailed, Detail: "a new directory is not found", Meaning: "listings lag behind writes, or the store keeps no markers of directories", Remedy: "mount the source read-only"}
	}
	return judge(err, "files cannot be removed or renamed")
}

func runAll(ctx context.Context, checks []ufs.Check) []ufs.Finding {
	findings := make([]ufs.Finding, len(checks))
	var group errgroup.Group
	group.SetLimit(checksAtOnce)
	for i, c := range checks {
		group.Go(func() error {
			limited, cancel := link.WithPagedTimeout(ctx, checkTimeout)
			defer cancel()
			if ctx.Err() == nil {
				findings[i] = c.Run(limited)
			}
			findings[i].Name = c.Name
			findings[i] = interrupted(ctx, findings[i])
			return nil
		})
	}
	_ = group.Wait() // the errors are findings
	return findings
}

// interrupted replaces a finding that the end of the context may have caused.
func interrupted(ctx context.Context, found ufs.Finding) ufs.Finding {
	if ctx.Err() != nil {
		return ufs.Finding{Name: found.Name, Status: ufs.CheckSkipped, Detail: "interrupted"}
	}
	return found
}

// cleanUp removes the directory. Each source that was opened in it cleans up first, since it knows the keys that a late listing hides.
func (e *examination) cleanUp(ctx context.Context) ufs.Finding {
	cut := ctx.Err() != nil
	ctx, cancel := link.WithPagedTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	if cut {
		ufs.Sleep(ctx, lateRequests)
	}
	var inner sync.WaitGroup
	for _, u := range e.opened {
		inner.Go(func() {
			if b, is := u.(bucket); is {
				_, _ = b.Prober("").Cleanup(ctx) // what stays is found below
			}
			if closer, ok := u.(io.Closer); ok {
				closer.Close()
			}
		})
	}
	inner.Wait()
	kept, err := "", error(nil)
	if e.prober != nil {
		kept, err = e.prober.Cleanup(ctx)
	} else if err = contract.RemoveAll(ctx, e.u, e.dir); ufs.Errno(err) == syscall.ENOENT {
		err = nil
	}
	found := ufs.Finding{Name: "cleanup", Status: ufs.CheckPassed}
	if err != nil {
		found.Status, kept = ufs.CheckFailed, err.Error()
	} else if kept != "" {
		found.Status = ufs.CheckWarning
	}
	if kept != "" {
		found.Detail, found.Meaning, found.Remedy = kept, "some test data stays, and may be billed", "remove "+e.dir+"/ with other credentials"
	}
	return found
}

// names returns those of checks, for people.
func names(checks []ufs.Check) string {
	var all []string
	for _, c := range checks {
		all = append(all, c.Name)
	}
	return strings.Join(all, ", ")
}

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
