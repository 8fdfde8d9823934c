package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A record is the stages that have passed on this machine. FOLDER/STAGE/KEY is the log of a pass, so all clones of a user share it.
//
// The key is a digest of all that decides what a stage does: its inputs, its commands as make expands them, and the settings. A key is in
// the record only if the stage has run to its end with it, no input has changed meanwhile, and nothing has failed or was skipped
// unexpectedly. A reused stage gets its log back, so that the report and later stages know which tests it ran and skipped.
type record struct {
	folder   string
	table    table
	make     string
	settings string
	began    time.Time // when the program under test began to be built
}

// keptPasses is how many passes of a stage the record keeps, for branches and for changes that are undone.
const keptPasses = 10

// openRecord returns the record in the user's cache, for the table in a file.
func openRecord(file, makeProgram string, began time.Time) (*record, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := &record{make: makeProgram, began: began}
	if r.table, err = parseTable(string(text)); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	r.folder = filepath.Join(cache, "goosefs-build", "passed")
	r.settings, err = settingsOf(os.Environ())
	return r, err
}

// unknownFiles returns a line about the files that make every stage run because the table lacks them, or nothing.
func (r *record) unknownFiles() string {
	paths, _ := listFiles() // key reports the error
	paths = slices.DeleteFunc(paths, func(path string) bool { return r.table.rowOf(path).known() })
	if len(paths) == 0 {
		return ""
	}
	return fmt.Sprintf("== every stage depends on %d files that the table of inputs does not know, such as %q\n", len(paths), paths[:min(5, len(paths))])
}

// key returns the key of a stage, and whether its inputs have been at rest since the run began.
func (r *record) key(stage string) (key string, atRest bool, err error) {
	inputs, err := readInputs(r.table, stage)
	if err != nil {
		return "", false, err
	}
	commands, err := exec.Command(r.make, append(makeArguments(stage), "--dry-run")...).Output()
	if err != nil {
		return "", false, fmt.Errorf("make --dry-run: %w", err)
	}
	root, err := syscall.Getwd() // as make names it: without links
	if err != nil {
		return "", false, err
	}
	digest := sha256.New()
	fmt.Fprintf(digest, "%q\n", strings.ReplaceAll(r.settings+"\n"+string(commands), root+"/", ""))
	for _, in := range inputs {
		fmt.Fprintf(digest, "%q %v %x\n", in.path, in.mode, in.sum)
	}
	atRest = !slices.ContainsFunc(inputs, func(in input) bool { return in.modified.After(r.began) })
	return fmt.Sprintf("%x", digest.Sum(nil)), atRest, nil
}

// settingsOf describes the machine, its Go, and the variables that change what tests do.
func settingsOf(environment []string) (string, error) {
	machine, err := exec.Command("sh", "-c", `uname -nrm && id -u && "${GO:-go}" version`).Output()
	if err != nil {
		return "", fmt.Errorf("describing this machine: %w", err)
	}
	relevant := regexp.MustCompile(`^(GOFLAGS|GOEXPERIMENT|GODEBUG|GORACE|GOMAXPROCS|EXTRAS|GOOSEFS_\w+|RAPID_\w+)=.`)
	var variables []string
	for _, v := range environment {
		// Neither debugging information nor strictness changes the outcome of a stage that passes without a skip.
		if relevant.MatchString(v) && !strings.HasPrefix(v, "GOOSEFS_TEST_ALL=") {
			name, value, _ := strings.Cut(strings.ReplaceAll(v, "-gcflags=all=-dwarf=false", ""), "=")
			variables = append(variables, fmt.Sprint(name, strings.Fields(value)))
		}
	}
	slices.Sort(variables)
	return string(machine) + strings.Join(variables, "\n"), nil
}

func (r *record) path(s *stage) string { return filepath.Join(r.folder, s.name, s.key) }

// lookUp returns the log of the stage's pass, and its time. The log is nil if the record has none, or a damaged one.
func (r *record) lookUp(s *stage) (log []byte, passed time.Time) {
	info, err := os.Stat(r.path(s))
	if err == nil {
		log, err = os.ReadFile(r.path(s))
	}
	earlier := newStage(s.name)
	if earlier.replay(log); err != nil || earlier.failed() {
		return nil, time.Time{}
	}
	return log, info.ModTime()
}

// update adds the stages of a run that have passed. It removes the others, even if they have passed with the same key before.
func (r *record) update(stages []*stage, expected []expectation, logs results) (err error) {
	skips := skipsOf(stages, expected)
	for _, s := range stages {
		switch {
		case s.key == "":
		case !s.passed(skips):
			if removal := os.Remove(r.path(s)); !errors.Is(removal, fs.ErrNotExist) {
				err = errors.Join(err, removal)
			}
		case s.reused.IsZero():
			err = errors.Join(err, r.add(s, logs))
		}
	}
	return err
}

func (r *record) add(s *stage, logs results) error {
	log, err := os.ReadFile(logs.path(s.name + ".log"))
	if err != nil {
		return err
	}
	folder := filepath.Dir(r.path(s))
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	// A log that is cut short lacks the end of its stage, and lookUp ignores it.
	if err := os.WriteFile(r.path(s), log, 0o644); err != nil {
		return err
	}
	return prune(folder)
}

// prune removes all but the newest passes of a stage. Another run may do the same.
func prune(folder string) error {
	entries, err := os.ReadDir(folder)
	var passes []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && len(e.Name()) == 2*sha256.Size {
			passes = append(passes, info)
		}
	}
	slices.SortFunc(passes, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, old := range passes[min(keptPasses, len(passes)):] {
		err = errors.Join(err, os.RemoveAll(filepath.Join(folder, old.Name())))
	}
	return err
}
