package join

import (
	"errors"
	"io/fs"
	"os"
	"strings"

	"goosefs/internal/conf"
)

// The lines between these two belong to join. All others are the user's.
const (
	blockBegin = "# BEGIN goosefs join, which rewrites these lines. Put your own above them."
	blockEnd   = "# END goosefs join"
	overridden = "# Replaced by goosefs join: "
)

// site is the properties file.
type site struct {
	lines  []string          // the user's, each with its line end
	pairs  []conf.Pair       // in those
	stored map[string]string // join's
}

func readSite() (site, error) {
	text, err := os.ReadFile(sitePath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return site{}, err
	}
	return parseSite(text)
}

func parseSite(text []byte) (s site, err error) {
	if _, err := conf.ParseProperties(sitePath, text); err != nil { // with the file's own line numbers
		return s, err
	}
	var block strings.Builder
	inside := false
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(conf.DecodeText(text))) {
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == blockBegin, trimmed == blockEnd:
			inside = trimmed == blockBegin
		case inside:
			block.WriteString(line)
		default:
			s.lines = append(s.lines, strings.TrimSuffix(line, "\n")+"\n")
		}
	}
	if inside {
		return s, errors.New(sitePath + " lacks the line \"" + blockEnd + "\": add it after the lines of goosefs join")
	}
	if s.pairs, err = conf.ParseProperties(sitePath, []byte(strings.Join(s.lines, ""))); err != nil {
		return s, err
	}
	stored, err := conf.ParseProperties(sitePath, []byte(block.String()))
	s.stored = byName(stored)
	return s, err
}

// byName returns properties by their full names.
func byName(pairs []conf.Pair) map[string]string {
	all := map[string]string{}
	for _, p := range pairs {
		all[fullName(p.Key)] = p.Value
	}
	return all
}

func fullName(key string) string {
	if p, ok := conf.Find(key); ok {
		return p.Name
	}
	return key
}

// with returns the file with these properties in join's block. The user's lines for them become comments.
func (s site) with(properties map[string]string) []byte {
	replaced := map[int]bool{}
	for _, p := range s.pairs {
		_, replaced[p.Line] = properties[fullName(p.Key)]
	}
	var text strings.Builder
	continues, comment := false, false
	for i, line := range s.lines {
		if !continues {
			comment = replaced[i+1]
		}
		if comment {
			text.WriteString(overridden)
		}
		text.WriteString(line)
		_, isPair := replaced[i+1]
		content := strings.TrimSuffix(line, "\n")
		continues = (isPair || continues) && (len(content)-len(strings.TrimRight(content, `\`)))%2 == 1
	}
	if len(properties) == 0 {
		return []byte(text.String())
	}
	if continues && !comment {
		text.WriteString("\n")
	}
	return []byte(text.String() + blockBegin + "\n" + string(conf.FormatProperties(properties)) + blockEnd + "\n")
}
