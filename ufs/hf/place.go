package hf

import (
	"net/url"
	"regexp"
	"strings"

	"goosefs/ufs"
)

// place is what a URI names.
type place struct {
	kind     string // models, datasets or spaces
	repo     string // OWNER/NAME
	revision string // a branch, a tag, a reference or a commit
	folder   string // a clean name; "" for the whole repository
}

// uriForm has the groups kind, repository, revision and folder. Slashes end a revision, but for the hub's own references.
var uriForm = regexp.MustCompile(`^(?i:hf)://(?:(models|datasets|spaces)/)?(\w[\w.-]*/\w[\w.-]*)(?:@(refs/pr/\d+|refs/convert/[\w.-]+|[^/]+))?(?:/(.*))?$`)

// parsePlace reads a URI as the hub's own clients do. Only the revision is percent-encoded.
func parsePlace(uri string) (place, error) {
	const form = "write hf://OWNER/MODEL or hf://datasets/OWNER/NAME, and after it @REVISION and /FOLDER if needed"
	m := uriForm.FindStringSubmatch(uri)
	if m == nil {
		return place{}, invalid("not the URI of a repository; " + form)
	}
	p := place{kind: m[1], repo: m[2], revision: "main"}
	switch owner, _, _ := strings.Cut(p.repo, "/"); {
	case p.kind != "":
	case owner == "models" || owner == "datasets" || owner == "spaces":
		return place{}, invalid("the repository lacks its owner; " + form)
	case owner == "buckets":
		return place{}, invalid("a bucket of the hub is no repository; " + form)
	default:
		p.kind = "models"
	}
	var err error
	if m[3] != "" {
		if p.revision, err = url.PathUnescape(m[3]); err != nil || !validPath(p.revision) {
			return place{}, invalid("the revision is no name of a branch, tag or commit; write a slash in it as %2F")
		}
	}
	if p.folder, err = ufs.CleanName(m[4]); err != nil {
		return place{}, invalid("the folder has empty, dotted or unsafe elements")
	}
	return p, nil
}

func validPath(s string) bool {
	clean, err := ufs.CleanName(s)
	return err == nil && clean == s
}

// prefix is what stands before the repository in the URLs of its files.
func (p place) prefix() string {
	if p.kind == "models" {
		return ""
	}
	return p.kind + "/"
}

// isCommit reports whether s is the full id of a commit.
func isCommit(s string) bool { return len(s) == 40 && strings.Trim(s, "0123456789abcdef") == "" }
