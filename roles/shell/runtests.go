package shell

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

func runTestsVerb(name string) verb {
	return verb{
		name: name, args: "[--directory <path>] [--operation <operation>] [--readType <type>] [--writeType <type>]",
		summary: "write and read files with every write type and read type",
		about: "The files are made in the directory default_tests_files below --directory, and removed. " +
			"Without further flags there are 24 tests: 2 operations, 3 read types, 4 write types. The exit code is 1 if one fails.",
		examples: []string{"goosefs " + name, "goosefs " + name + " --directory /data --writeType CACHE_THROUGH"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				&cli.StringFlag{Name: "directory", Usage: "where to write", Value: "/"},
				&cli.StringFlag{Name: "operation", Usage: "one of " + strings.Join(testOperations(), ", ")},
				&cli.StringFlag{Name: "readType", Usage: "one of " + strings.Join(sortedNames(testReads()), ", ")},
				&cli.StringFlag{Name: "writeType", Usage: "one of " + strings.Join(sortedNames(testWrites()), ", ")},
			}
		},
		run: runRunTests,
	}
}

// testOperations: the first reads a file at once, the second in small pieces.
func testOperations() []string { return []string{"BASIC", "BASIC_NON_BYTE_BUFFER"} }

func testReads() map[string]client.ReadPolicy {
	return map[string]client.ReadPolicy{"CACHE_PROMOTE": client.CachePromote, "CACHE": client.Cache, "NO_CACHE": client.NoCache}
}

func testWrites() map[string]client.WriteType {
	return map[string]client.WriteType{"MUST_CACHE": client.MustCache, "CACHE_THROUGH": client.CacheThrough, "THROUGH": client.Through, "ASYNC_THROUGH": client.AsyncThrough}
}

func runRunTests(ctx context.Context, s *session) error {
	operations := testOperations()
	if one := s.flags.String("operation"); one != "" {
		if !slices.Contains(operations, one) {
			return usagef("invalid operation %q; one of %s", one, strings.Join(operations, ", "))
		}
		operations = []string{one}
	}
	reads, err := chosenOf(s, "readType", testReads())
	if err != nil {
		return err
	}
	writes, err := chosenOf(s, "writeType", testWrites())
	if err != nil {
		return err
	}
	top, err := cleanPath(s.flags.String("directory"))
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	dir := join(top, "default_tests_files")
	if err := c.Mkdir(ctx, dir, client.MkdirOptions{Recursive: true, AllowExists: true}); err != nil {
		return err
	}
	failed := 0
	for _, operation := range operations {
		for _, read := range reads {
			for _, write := range writes {
				s.sayf("runTest --operation %s --readType %s --writeType %s\n", operation, read, write)
				path := join(dir, operation+"_"+read+"_"+write)
				err := testFile(ctx, c, path, operation == "BASIC", testReads()[read], testWrites()[write])
				if stops(err) {
					return err
				}
				if err != nil {
					failed++
					s.sayf("%s\n%s\n", s.coloured(red, "Failed the test!"), safe(err))
					continue
				}
				s.sayf("%s\n", s.coloured(green, "Passed the test!"))
			}
		}
	}
	if err := c.Remove(ctx, dir, client.RemoveOptions{Recursive: true}); err != nil {
		s.report(err)
	}
	s.sayf("Number of failed tests: %d\n", failed)
	if failed > 0 {
		return &exit{code: exitProblems}
	}
	return s.result()
}

// chosenOf are the names that a flag leaves.
func chosenOf[T any](s *session, flag string, all map[string]T) ([]string, error) {
	if _, err := choose(s, flag, all); err != nil {
		return nil, err
	}
	if one := s.flags.String(flag); one != "" {
		return []string{one}, nil
	}
	return sortedNames(all), nil
}

// testFile writes a file, reads it, and compares. The file that an earlier test left is replaced.
func testFile(ctx context.Context, c cluster, path string, whole bool, read client.ReadPolicy, write client.WriteType) error {
	if err := c.Remove(ctx, path, client.RemoveOptions{}); err != nil && !isNotExist(err) {
		return err
	}
	data := make([]byte, 100_000)
	random := rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%-32.32s", path))))
	random.Read(data)
	w := writing{named: write, buffer: readChunk}
	err := w.fill(ctx, c, path, 0, func(to newFile) error { return pour(to, bytes.NewReader(data), w.buffer) })
	if err != nil {
		return err
	}
	info, err := c.Stat(ctx, path, client.StatOptions{})
	if err != nil {
		return err
	}
	info.ReadPolicy = read
	f := c.OpenInfo(info)
	defer f.Close()
	piece := 1000
	if whole {
		piece = len(data)
	}
	var got bytes.Buffer
	if err := copyRange(ctx, &got, f, 0, info.Length, piece); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), data) {
		return fmt.Errorf("%s does not hold what was written, read %d bytes at a time", path, piece)
	}
	return nil
}
