package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// probeLimit is how long a source may take to show that it can be read.
const probeLimit = 20 * time.Second

var errIsFile = errors.New("it is a file; name the folder that it is in")

// Probe reads the top of the source, so that a wrong name or key is an error of the command and not of the first ls. It returns the
// identity that [Take] wants. options are all those of the source; it adds those that hold the source to its present state, see
// [ufs.Pinner]. say gets warnings.
func (r Request) Probe(ctx context.Context, options map[string]string, say func(format string, args ...any)) (string, error) {
	unused, err := scheme.Check(r.Source, r.Options)
	if err != nil {
		return "", err
	}
	if len(unused) > 0 {
		say("warning: options without effect on this source: %s", strings.Join(unused, ", "))
	}
	u, _, err := scheme.Open(r.Source, options)
	if err != nil {
		return "", err
	}
	defer release(u)
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	var pins map[string]string
	if pinner, able := u.(ufs.Pinner); able {
		pins, err = pinner.Pin(ctx)
	}
	if len(pins) > 0 { // read it as it is going to be opened
		maps.Copy(options, pins)
		if u, _, err = scheme.Open(r.Source, options); err != nil {
			return "", err
		}
		defer release(u)
	}
	empty := false
	if err == nil {
		empty, err = readTop(ctx, u)
	}
	if empty && isObject(ctx, r.Source, options) {
		err = errIsFile
	}
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "", fmt.Errorf("cannot mount %s: no answer within %s: %w", r.Shown(), probeLimit, err)
	case err != nil:
		return "", fmt.Errorf("cannot mount %s: %w", r.Shown(), err)
	case empty && !r.Writable:
		say("warning: %s is empty", r.Shown())
	}
	return identity(r.Source, u, options, pins), nil
}

// readTop reads the first entry of a source.
func readTop(ctx context.Context, u ufs.UFS) (empty bool, err error) {
	info, err := u.Stat(ctx, "")
	if err != nil {
		return false, err
	}
	if !info.Dir {
		return false, errIsFile
	}
	for _, err := range u.List(ctx, "") {
		return false, err
	}
	return true, nil
}

// isObject says whether a source without entries is a file in its parent: to a bucket each key is also an empty prefix.
func isObject(ctx context.Context, source string, options map[string]string) bool {
	parent, name := path.Split(source)
	if name == "" || strings.HasSuffix(parent, "//") {
		return false
	}
	u, _, err := scheme.Open(parent, options)
	if err != nil {
		return false
	}
	defer release(u)
	info, err := u.Stat(ctx, name)
	return err == nil && !info.Dir
}

func release(u ufs.UFS) {
	if closer, ok := u.(io.Closer); ok {
		closer.Close()
	}
}
