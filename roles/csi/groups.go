package csi

// The driver honours the fsGroup of pods without changing a file: it notes the group of each writable volume beside the mount, and the
// server of the mount shows files as writable for these groups.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/host"
)

// groupFolder lies beside a mount point. It has an empty file GROUP.TARGET for each volume, with a hash for the target path.
const groupFolder = "groups"

func noteSuffix(target string) string { return fmt.Sprintf(".%x", sha256.Sum256([]byte(target))) }

func noteGroup(point, target, group string) error {
	folder := filepath.Join(filepath.Dir(point), groupFolder)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, group+noteSuffix(target)), nil, 0o644)
}

func forgetGroup(mounts, target string) error {
	notes, err := host.FindIn(mounts, "*/*/"+groupFolder+"/*"+noteSuffix(target))
	for _, note := range notes {
		err = errors.Join(err, os.Remove(note))
	}
	return err
}

// WriterGroups are the fsGroups of the pods that may write to the mount at a point, each once.
func WriterGroups(point string) (groups []uint32) {
	notes, _ := os.ReadDir(filepath.Join(filepath.Dir(point), groupFolder)) // it is made for the first one
	for _, note := range notes {
		text, _, _ := strings.Cut(note.Name(), ".")
		if group, err := strconv.ParseUint(text, 10, 32); err == nil && !slices.Contains(groups, uint32(group)) {
			groups = append(groups, uint32(group))
		}
	}
	return groups
}
