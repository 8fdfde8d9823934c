package web

import (
	"context"
	"net/url"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// FileOption is the name of the mount option that gives [Options.File].
const FileOption = "goosefs.underfs.web.single.file"

// Pin implements [ufs.Pinner]. It finds out whether a URL without a slash at its end is that of a file. Workers never look at
// the base, so they have to be told. A server that does not answer gives no pin: Stat says what is wrong with it.
func (u *UFS) Pin(ctx context.Context) (map[string]string, error) {
	if u.only != "" {
		return map[string]string{FileOption: "true"}, nil
	}
	if u.bare == nil {
		return nil, nil
	}
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	if _, err := u.pageOnce(ctx, "mount", u.base, true); err == nil || ufs.Retryable(err) {
		return nil, nil
	}
	if f, err := u.probeBare(ctx); err != nil || f.dir || f.html {
		return nil, nil
	}
	return map[string]string{FileOption: "true"}, nil
}

// probeBare asks for the URL as it was given. As a file, it may be redirected within its directory.
func (u *UFS) probeBare(ctx context.Context) (facts, error) {
	above := &UFS{opt: u.opt, log: u.log, base: directoryOf(u.bare), client: u.client}
	return above.probe(ctx, "stat", u.bare)
}

// explainBase improves the error of a base that is no directory, if the URL as it was given leads to something.
func (u *UFS) explainBase(ctx context.Context, failure error) error {
	if u.bare == nil || !isErrno(failure, syscall.ENOENT) {
		return failure
	}
	switch f, err := u.probeBare(ctx); {
	case err == nil && !f.dir:
		return fetch.Failed("stat", u.bare, &ufs.Reason{Errno: syscall.ENOTDIR,
			Text: "it is a file or a web page; mount the directory above it, or set the option " + FileOption + "=true"})
	case err != nil && !isErrno(err, syscall.ENOENT):
		return err
	}
	return failure
}

// statOnly is Stat of a mount with one file. Its directory is there if the file is.
func (u *UFS) statOnly(ctx context.Context, op, name string) (ufs.Info, error) {
	if err := u.checkOnly(op, name); err != nil {
		return ufs.Info{}, err
	}
	at := u.urlOf(u.only, false)
	f, err := u.probe(ctx, op, at)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case f.dir:
		return ufs.Info{}, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EISDIR, Text: "mount it without the option " + FileOption})
	case name == "":
		return ufs.Info{Dir: true}, nil
	}
	return f.info(name), nil
}

// checkOnly hides the neighbours of a mount's one file.
func (u *UFS) checkOnly(op, name string) error {
	if u.only == "" || name == "" || name == u.only {
		return nil
	}
	return fetch.Failed(op, u.urlOf(name, false), &ufs.Reason{Errno: syscall.ENOENT})
}

// listOnly is List of a mount with one file.
func (u *UFS) listOnly(ctx context.Context, op, name string) (ufs.Info, error) {
	if name == u.only {
		return ufs.Info{}, fetch.Failed(op, u.urlOf(name, false), &ufs.Reason{Errno: syscall.ENOTDIR})
	}
	if name == "" {
		name = u.only
	}
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	return u.statOnly(ctx, op, name)
}

// directoryOf is the URL of the directory that a file is in.
func directoryOf(file *url.URL) *url.URL {
	upTo := func(p string) string { return p[:strings.LastIndexByte(p, '/')+1] }
	return &url.URL{Scheme: file.Scheme, Host: file.Host, Path: upTo(file.Path), RawPath: upTo(file.RawPath)}
}
