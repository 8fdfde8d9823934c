package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// An input is a file of the checkout as it is on the disk, committed or not.
type input struct {
	path     string
	mode     fs.FileMode // its type, and whether it is executable
	sum      [sha256.Size]byte
	modified time.Time
}

// listFiles returns the files below the current folder that git tracks, or would add.
func listFiles() ([]string, error) {
	out, err := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return nil, fmt.Errorf("git cannot list the files, as outside of a clone: %w", err)
	}
	paths := strings.FieldsFunc(string(out), func(c rune) bool { return c == 0 })
	if len(paths) == 0 {
		return nil, errors.New("git knows no files here")
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// readInputs returns the inputs of a stage, sorted by file.
func readInputs(t table, stage string) (inputs []input, err error) {
	paths, err := listFiles()
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		whole := t.rowOf(path).affects(stage)
		if !whole && !t.runsCodeOf(path, stage) {
			continue
		}
		info, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) { // removed, and not yet from the index
			continue
		} else if err != nil {
			return nil, err
		}
		content, err := contentOf(path, info)
		if err != nil {
			return nil, err
		}
		if !whole {
			path, content = path+codeSuffix, codeOf(content)
		}
		inputs = append(inputs, input{path, info.Mode() & (fs.ModeType | 0o100), sha256.Sum256([]byte(content)), info.ModTime()})
	}
	return inputs, nil
}

func contentOf(path string, info fs.FileInfo) (string, error) {
	if info.Mode()&fs.ModeSymlink != 0 {
		return os.Readlink(path)
	}
	if info.IsDir() {
		return "", fmt.Errorf("%s is another git repository: move it away, or add it to .git/info/exclude", path)
	}
	content, err := os.ReadFile(path)
	return string(content), err
}

// codeOf returns the headings and the indented blocks of a page, with an empty line before each block.
func codeOf(page string) string {
	var code strings.Builder
	inBlock := false
	for line := range strings.Lines(page) {
		indented := strings.HasPrefix(line, "    ")
		if indented && !inBlock {
			code.WriteString("\n")
		}
		if inBlock = indented; indented || strings.HasPrefix(line, "#") {
			code.WriteString(line)
		}
	}
	return code.String()
}
