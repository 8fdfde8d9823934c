package metastore

import (
	"fmt"
	"syscall"

	"goosefs/metastore/metapb"
)

// Format is the newest format of commands and records that this program reads and writes. old_formats.go lists them all.
const Format = 17

// RaiseFormat says that all members know a format, and that commands of it may follow. From then on a program that does
// not know the format refuses the log, the database, and its images.
type RaiseFormat struct {
	Header
	Format  int
	Program string // the version of the program that asks for it
}

// Encode is the command as the log holds it.
func (c RaiseFormat) Encode() []byte { return encode(c) }

func (c RaiseFormat) name() string { return "raiseformat" }

func (c RaiseFormat) fill(m *metapb.Command) {
	m.Body = &metapb.Command_RaiseFormat{RaiseFormat: &metapb.RaiseFormat{Format: uint32(c.Format), Program: c.Program}}
}

func (c RaiseFormat) apply(t *tree) (*Result, error) {
	t.s.mu.state.format = max(t.s.mu.state.format, c.Format)
	return &Result{}, nil
}

// Format is the format that a program must know to read the state.
func (s *Store) Format() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.format
}

// NewerError is about something that a newer program wrote.
type NewerError struct {
	What    string // begins a sentence
	Format  int
	Program string // the version of the program that wrote it
}

func (e *NewerError) Error() string {
	program := "a newer version of goosefs"
	if e.Program != "" {
		program = "goosefs " + e.Program
	}
	return fmt.Sprintf("%s has format %d, written by %s; this version reads formats 1 to %d. Install that version again, or a later one",
		e.What, e.Format, program, Format)
}

func (e *NewerError) Unwrap() error { return syscall.EPROTONOSUPPORT }
