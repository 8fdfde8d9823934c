package check

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/contract"
)

// writable is a source that can be changed.
type writable interface {
	ufs.UFS
	ufs.Changer
}

// makeDir makes the directory of a run. EROFS says that the source cannot be changed.
func makeDir(ctx context.Context, u ufs.UFS, dir string) (writable, error) {
	if w, able := u.(writable); able {
		return w, w.PutDir(ctx, dir, 0o755)
	}
	return nil, syscall.EROFS
}

// A test is one thing that masters and workers need. It has the folder dir to itself.
type test struct {
	name string
	run  func(ctx context.Context, u writable, dir string) error
}

func tests() []test {
	return []test{
		{"createFile", createFile}, {"createEmptyFile", createEmptyFile}, {"readPart", readPart}, {"replaceFile", replaceFile}, {"abandonFile", abandonFile},
		{"listDirectory", listDirectory}, {"renameFile", renameFile}, {"deleteFile", deleteFile}, {"deleteDirectory", deleteDirectory},
	}
}

// content is what is in test files. Different seeds make different content of the same length.
func content(seed byte) []byte {
	data := make([]byte, 100_000)
	for i := range data {
		data[i] = byte(i>>8) ^ byte(i) ^ seed
	}
	return data
}

// holds wants a file to be there and to hold data.
func holds(ctx context.Context, u ufs.UFS, name string, data []byte) error {
	info, err := u.Stat(ctx, name)
	if err != nil {
		return err
	}
	got, err := contract.Read(ctx, u, name, info.Version, 0, info.Size)
	if err == nil && !bytes.Equal(got, data) {
		err = fmt.Errorf("%s does not hold what was written", name)
	}
	return err
}

// refused wants an error with one of some errnos.
func refused(what string, err error, errnos ...syscall.Errno) error {
	if err == nil {
		return fmt.Errorf("%s was not refused", what)
	}
	if !slices.Contains(errnos, ufs.Errno(err)) {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// gone wants nothing to be at a name.
func gone(ctx context.Context, u ufs.UFS, name string) error {
	_, err := u.Stat(ctx, name)
	return refused("a name that is not there", err, syscall.ENOENT)
}

func createFile(ctx context.Context, u writable, dir string) error {
	if _, err := contract.Write(ctx, u, dir+"/a", content(1)); err != nil {
		return err
	}
	return holds(ctx, u, dir+"/a", content(1))
}

func createEmptyFile(ctx context.Context, u writable, dir string) error {
	if _, err := contract.Write(ctx, u, dir+"/a", nil); err != nil {
		return err
	}
	return holds(ctx, u, dir+"/a", nil)
}

func readPart(ctx context.Context, u writable, dir string) error {
	info, err := contract.Write(ctx, u, dir+"/a", content(1))
	if err != nil {
		return err
	}
	got, err := contract.Read(ctx, u, dir+"/a", info.Version, 70_000, 500)
	if err == nil && !bytes.Equal(got, content(1)[70_000:70_500]) {
		err = errors.New("a range holds other bytes than were written there")
	}
	return err
}

func replaceFile(ctx context.Context, u writable, dir string) error {
	old, err := contract.Write(ctx, u, dir+"/a", content(1))
	if err != nil {
		return err
	}
	if _, err := contract.Write(ctx, u, dir+"/a", content(2)); err != nil {
		return err
	}
	if err := holds(ctx, u, dir+"/a", content(2)); err != nil {
		return err
	}
	got, err := contract.Read(ctx, u, dir+"/a", old.Version, 0, old.Size)
	if err == nil && bytes.Equal(got, content(1)) {
		return nil // it keeps versions
	}
	return refused("reading what was replaced", err, syscall.ESTALE)
}

func abandonFile(ctx context.Context, u writable, dir string) error {
	w, err := ufs.Create(ctx, u, dir+"/a", 0o644)
	if err != nil {
		return err
	}
	if _, err := w.Write(content(1)); err != nil {
		return errors.Join(err, w.Abort())
	}
	if err := w.Abort(); err != nil {
		return err
	}
	return gone(ctx, u, dir+"/a")
}

func listDirectory(ctx context.Context, u writable, dir string) error {
	if err := u.PutDir(ctx, dir+"/c", 0o755); err != nil {
		return err
	}
	for _, name := range []string{"a", "b b"} {
		if _, err := contract.Write(ctx, u, dir+"/"+name, content(1)); err != nil {
			return err
		}
	}
	var names []string
	for info, err := range u.List(ctx, dir) {
		if err != nil {
			return err
		}
		names = append(names, info.Name)
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{"a", "b b", "c"}) {
		return fmt.Errorf("a folder with a, b b and c lists %q", names)
	}
	return nil
}

func renameFile(ctx context.Context, u writable, dir string) error {
	info, err := contract.Write(ctx, u, dir+"/a", content(0))
	if err == nil {
		_, err = contract.Write(ctx, u, dir+"/b", content(1))
	}
	if err != nil {
		return err
	}
	old := ufs.Object{Name: dir + "/a", Version: info.Version}
	_, err = u.MoveFile(ctx, old, ufs.Object{Name: dir + "/b"})
	if err := refused("a rename to a name that is taken", err, syscall.EEXIST); err != nil {
		return err
	}
	if _, err = u.MoveFile(ctx, old, ufs.Object{Name: dir + "/c"}); err == nil && u.Copies() {
		err = u.RemoveFiles(ctx, []ufs.Object{old})[0]
	}
	if err != nil {
		return err
	}
	return errors.Join(gone(ctx, u, dir+"/a"), holds(ctx, u, dir+"/c", content(0)))
}

func deleteFile(ctx context.Context, u writable, dir string) error {
	if _, err := contract.Write(ctx, u, dir+"/a", content(1)); err != nil {
		return err
	}
	if err := u.Remove(ctx, dir+"/a"); err != nil {
		return err
	}
	return gone(ctx, u, dir+"/a")
}

func deleteDirectory(ctx context.Context, u writable, dir string) error {
	if err := u.PutDir(ctx, dir+"/a", 0o755); err != nil {
		return err
	}
	if _, err := contract.Write(ctx, u, dir+"/a/b", content(1)); err != nil {
		return err
	}
	if err := refused("removing a folder that is not empty", u.Remove(ctx, dir+"/a"), syscall.ENOTEMPTY); err != nil {
		return err
	}
	if err := u.Remove(ctx, dir+"/a/b"); err != nil {
		return err
	}
	if err := u.Remove(ctx, dir+"/a"); err != nil {
		return err
	}
	return gone(ctx, u, dir+"/a")
}

// someEntries is how many entries the checks that only read look at.
const someEntries = 100

func listSome(ctx context.Context, u ufs.UFS) error {
	seen := 0
	for _, err := range u.List(ctx, "") {
		if seen++; err != nil || seen == someEntries {
			return err
		}
	}
	return nil
}

// readFile reads the first bytes and the last one of the first file that it finds.
func readFile(ctx context.Context, u ufs.UFS) (found bool, err error) {
	seen := 0
	for dirs := []string{""}; len(dirs) > 0 && seen < someEntries; {
		dir := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		for info, err := range u.List(ctx, dir) {
			name := path.Join(dir, info.Name)
			switch seen++; {
			case err != nil && dir == "":
				return false, err
			case err != nil, info.Omitted != nil, info.Archived, strings.HasPrefix(info.Name, ufs.CheckDirPrefix):
			case info.Dir:
				dirs = append(dirs, name)
			default:
				if info, err = u.Stat(ctx, name); err != nil {
					return true, err
				}
				if info.Size > 0 {
					_, first := contract.Read(ctx, u, name, info.Version, 0, min(info.Size, 1<<20))
					_, last := contract.Read(ctx, u, name, info.Version, info.Size-1, 1)
					return true, cmp.Or(first, last)
				}
			}
			if seen >= someEntries/2 && len(dirs) > 0 || seen >= someEntries {
				break
			}
		}
	}
	return false, nil
}
