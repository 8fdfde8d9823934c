package ufs

import (
	"fmt"
	"path"
	"strings"
	"syscall"
)

const (
	stagedPrefix = ".goosefs-"
	stagedSuffix = ".staged"
)

// Staged returns a hidden name beside name, made of an id.
func Staged(name string, id int64) string {
	staged := fmt.Sprintf("%s%x%s", stagedPrefix, id, stagedSuffix)
	if parent := Parent(name); parent != "" {
		return parent + "/" + staged
	}
	return staged
}

// StagedFor is the name beside a draft's under which a kind with folders keeps its upload.
func StagedFor(d Draft) (string, error) {
	foreign := func(r rune) bool {
		return !(r == '-' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z')
	}
	if d.Token == "" || len(d.Token) > 64 || strings.ContainsFunc(d.Token, foreign) {
		return "", &Reason{Errno: syscall.EINVAL, Text: "a token has 1 to 64 letters, digits and hyphens"}
	}
	return path.Join(Parent(d.Name), stagedPrefix+"t-"+d.Token+stagedSuffix), nil
}

// IsStaged reports whether an element of a name is one that [Staged] or [StagedFor] makes.
// Kinds that can be written to do not list such names, and a directory that holds nothing else can be removed.
func IsStaged(element string) bool {
	return strings.HasPrefix(element, stagedPrefix) && strings.HasSuffix(element, stagedSuffix)
}
