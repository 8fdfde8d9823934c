package shell

import (
	"fmt"
	"path"

	"goosefs/internal/client"
)

// unstoredFiles is a kind of files that only the cache has, although they are not pending.
type unstoredFiles struct {
	Files   int64  `json:"files"`
	Bytes   int64  `json:"bytes"`
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
}

func (u unstoredFiles) String() string { return u.Problem + ". " + u.Remedy }

func describeFiles(t client.FileTotal, state, remedy string) unstoredFiles {
	problem := fmt.Sprintf("%d file(s), %s, %s", t.Files, humanSize(t.Bytes), state)
	if t.Example != "" {
		problem += fmt.Sprintf(", such as %q", t.Example)
	}
	return unstoredFiles{t.Files, t.Bytes, problem, remedy}
}

// cacheOnlyFiles describes the files that stay in the cache until somebody acts.
func cacheOnlyFiles(u client.Unstored) (kinds []unstoredFiles) {
	if u.Sourceless.Files > 0 {
		kinds = append(kinds, describeFiles(u.Sourceless, "are only in the cache, outside all sources",
			"Move them into a source, which goosefs fs mount lists: goosefs fs distributedMv PATH /SOURCE/NAME"))
	}
	if t := u.CacheOnly; t.Files > 0 {
		dir := "PATH"
		if t.Example != "" {
			dir = shellWord(path.Dir(t.Example))
		}
		kinds = append(kinds, describeFiles(t, "are only in the cache, as their write type says", "To store them: goosefs fs persist "+dir))
	}
	return kinds
}

// allUnstoredFiles also describes the files that are being written.
func allUnstoredFiles(u client.Unstored) []unstoredFiles {
	kinds := cacheOnlyFiles(u)
	if u.Unclosed.Files > 0 {
		kinds = append(kinds, describeFiles(u.Unclosed, "are still being written", "They are stored when their writers close or sync them"))
	}
	return kinds
}
