package conf

import "strings"

// FormatJavaOpts writes properties as the -D pairs that SplitJavaOpts reads.
func FormatJavaOpts(values map[string]string) string {
	var words []string
	for _, k := range sortedKeys(values) {
		words = append(words, quoteWord("-D"+k+"="+values[k]))
	}
	return strings.Join(words, " ")
}

// quoteWord keeps a word together. Nothing can be escaped within quotes: a quote goes into the other kind.
func quoteWord(word string) string {
	if !strings.ContainsAny(word, " \t\r\n'\"") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
}
