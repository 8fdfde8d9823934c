package enroll

import (
	"os"
	"path/filepath"

	"goosefs/internal/pki"
)

// EstablishedFile, in the folder of a master's journal, says that the master has been in a quorum that requires TLS. From then on, others
// may have revoked something without it. The file goes with the journal, so masters with empty folders can found a cluster again.
const EstablishedFile = "ESTABLISHED"

// EstablishedMark is the contents of that file. It names the authority, because masters that get a new one begin again.
func EstablishedMark(has *pki.Credentials) string {
	if has.Authority == nil {
		return "without an authority\n"
	}
	return pki.Hash(has.Authority.Certificate) + "\n"
}

// Established reports whether the master with this journal and these credentials has been in a quorum.
func Established(journalDir string, has *pki.Credentials) bool {
	text, _ := os.ReadFile(filepath.Join(journalDir, EstablishedFile))
	return string(text) == EstablishedMark(has)
}
