package web

import (
	"fmt"
	"net/url"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

// answered is the error of a status that is not a success.
func answered(op string, x *exchange) error {
	err := fetch.Failed(op, x.URL, fetch.Status(x.Exchange))
	if x.mirrored {
		return atMirror(err)
	}
	return err
}

// changedSince is the error of an object that is no longer the version asked for.
func changedSince(op string, at *url.URL, text string) error {
	return fetch.Failed(op, at, &ufs.Reason{Errno: syscall.ESTALE, Text: "the object changed: " + text})
}

// compressed is the error of an answer with a Content-Encoding.
func compressed(op string, x *exchange) error {
	return fetch.Failed(op, x.URL, &ufs.Reason{Errno: syscall.EIO, Object: true,
		Text: fmt.Sprintf("the server compressed the answer (Content-Encoding: %q) although asked not to", x.Header.Get("Content-Encoding"))})
}
