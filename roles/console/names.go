package console

import (
	"context"
	"path"
	"strings"

	"goosefs/internal/client"
)

// Some calls tell every user of names that the user may not list: the mount table, jobs, the reasons of pending changes, and what the
// doctor finds. The console is stricter.

// maySee says whether the visitor may list each directory on the way to a path.
func (v *visit) maySee(ctx context.Context, p string) bool {
	if v.SeesAll || p == "/" {
		return true
	}
	dir := path.Dir(p)
	if !path.IsAbs(p) || !v.maySee(ctx, dir) {
		return false
	}
	may, asked := v.listable[dir]
	if !asked {
		_, _, err := v.fs.ListPage(ctx, dir, client.PageOptions{StatOptions: asKnown()})
		may = err == nil
		v.listable[dir] = may
	}
	return may
}

// asKnown compares nothing with its source.
func asKnown() client.StatOptions { return client.StatOptions{MaxAge: -1} }

// hasPath says whether a text of the program may have a path or a URI in it. A slash within a word, as in docs/operate/security.md, is neither.
func hasPath(text string) bool {
	for i := range len(text) {
		if text[i] == '/' && (i == 0 || !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz", rune(text[i-1]))) {
			return true
		}
	}
	return false
}
