package hf

import (
	"context"
	"fmt"
	"net/http"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

// commit is what the hub says of a revision.
type commit struct {
	ID    string    `json:"sha"`
	Time  time.Time `json:"lastModified"`
	Gated any       `json:"gated"` // false, or how access is granted
}

// Pin implements [ufs.Pinner].
func (u *UFS) Pin(ctx context.Context) (map[string]string, error) {
	c := u.call("mount", "")
	head, err := u.commit(ctx, c)
	if err == nil && head.Gated != nil && head.Gated != false {
		err = u.checkGate(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	return map[string]string{optCommit: head.ID}, nil
}

// commit resolves the revision, once.
func (u *UFS) commit(ctx context.Context, c call) (*commit, error) {
	if head := u.head.Load(); head != nil {
		return head, nil
	}
	at := u.apiURL("revision", u.revision)
	at.RawQuery = "expand=sha&expand=lastModified" // without the names of all files
	if u.kind != "spaces" {                        // for which the hub refuses that property
		at.RawQuery += "&expand=gated"
	}
	head, _, err := ask[commit](ctx, u, c, at)
	if err != nil {
		return nil, err
	}
	if !isCommit(head.ID) || isCommit(u.revision) && head.ID != u.revision {
		return nil, c.fail(&ufs.Reason{Errno: syscall.EIO, Source: true,
			Text: fmt.Sprintf("%s gives the commit %.64q for the revision %s; use a hub or mirror that has this revision", u.endpoint.Host, head.ID, u.revision)})
	}
	u.head.CompareAndSwap(nil, &head) // a branch may move between two first calls
	return u.head.Load(), nil
}

// checkGate fails if the hub refuses the files of a gated repository. Everyone may list it, so only the first read would
// tell. A mirror need not know the call.
func (u *UFS) checkGate(ctx context.Context, c call) error {
	x, err := u.client.Do(ctx, http.MethodGet, u.apiURL("auth-check"), nil, followSecure)
	if err != nil {
		return fetch.Unanswered(c.op, c.at, err)
	}
	defer x.Close()
	if x.Header.Get("X-Error-Code") == "GatedRepo" || x.StatusCode == http.StatusUnauthorized {
		return c.fail(u.refusal(x))
	}
	return nil
}
