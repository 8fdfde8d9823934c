package master

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// outOfServiceFile is a file in the journal's folder that says why this master must not serve again as it is.
const outOfServiceFile = "OUT-OF-SERVICE"

// takeOutOfService leaves the marker, and is the error to end with.
func (m *Master) takeOutOfService(why string) error {
	path := filepath.Join(m.options.JournalDir, outOfServiceFile)
	err := os.WriteFile(path, []byte(why+"\n"), 0o600)
	return errors.Join(outOfService(path, why), err)
}

// checkInService refuses a folder with a marker.
func checkInService(journal string) error {
	path := filepath.Join(journal, outOfServiceFile)
	why, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return outOfService(path, strings.TrimSpace(string(why)))
}

func outOfService(path, why string) error {
	return &fs.PathError{Op: "serve", Path: path, Err: &outOfServiceError{why}}
}

// outOfServiceError says why a master may not serve.
type outOfServiceError struct{ why string }

func (e *outOfServiceError) Error() string {
	return fmt.Sprintf("this master is out of service: %s. Run: goosefs fsadmin journal rejoin (empties its folders; it joins the other masters again)", e.why)
}

func (e *outOfServiceError) Unwrap() error { return syscall.EBADMSG }
