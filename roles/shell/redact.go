package shell

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"goosefs/internal/secrets"

	"go.yaml.in/yaml/v3"
)

// redacted stands for a secret value.
const redacted = "******"

// leastLearned is how long a value must be to be looked for in other files: shorter ones are words that occur everywhere.
const leastLearned = 8

// A redactor takes secrets out of configuration files, logs and reports before they leave the host. What it finds to be secret in
// one text it also finds in those that follow, whatever stands beside it there.
type redactor struct {
	isSecret func(name string) bool // of a property, an option or a field
	known    map[string]bool        // answers of isSecret
	values   map[string]bool        // secret ones
	replace  *strings.Replacer      // of values; nil: to be made

	pair, property, name, value, element, bearer, pem, uri *regexp.Regexp
}

// newRedactor returns a redactor that knows no values yet.
func newRedactor(isSecret func(name string) bool) *redactor {
	return &redactor{
		isSecret: isSecret, known: make(map[string]bool), values: make(map[string]bool),
		pair:     regexp.MustCompile(`([\w.\-]+)((?:\\?["'])?[ \t]*[=:][ \t]*)(\\"[^"\\]*\\"|"(?:[^"\\]|\\.)*"|'[^']*'|[^\s,;}]+)`), // key=value, "key": "value", -Dkey=value
		property: regexp.MustCompile(`(?s)<property>.*?</property>`),
		name:     regexp.MustCompile(`(?s)<name>\s*(.*?)\s*</name>`),
		value:    regexp.MustCompile(`(?s)(<value>)(.*?)(</value>)`),
		element:  regexp.MustCompile(`<([\w.:\-]+)(?:\s[^<>]*)?>([^<>]+)</`),
		bearer:   regexp.MustCompile(`(?i)\b(bearer|basic)\s+[\w\-.~+/=]{8,}`),
		pem:      regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|\z)`),
		uri:      regexp.MustCompile(`[a-zA-Z][\w+.\-]*://[^\s"'<>,]+@[^\s"'<>,]*`),
	}
}

// Learn has the redactor look for a secret value in all texts, also as URIs and manifests write it.
func (r *redactor) Learn(value string) {
	for line := range strings.Lines(value) {
		line = strings.TrimSpace(line)
		if len(line) < leastLearned || line == redacted || r.values[line] {
			continue
		}
		for _, form := range []string{line, url.QueryEscape(line), url.PathEscape(line), base64.StdEncoding.EncodeToString([]byte(line))} {
			r.values[form] = true
		}
		r.replace = nil
	}
}

func (r *redactor) secret(name string) bool {
	name = strings.TrimPrefix(name, "-D")
	known, ok := r.known[name]
	if !ok {
		known = r.isSecret(name)
		r.known[name] = known
	}
	return known
}

// File redacts a configuration file by its kind, which its name tells.
func (r *redactor) File(name, text string) string {
	switch filepath.Ext(name) {
	case ".properties", ".env", ".conf", ".template":
		return r.properties(text)
	case ".yaml", ".yml", ".json":
		return r.yaml(text)
	case ".xml", ".sh", ".txt", ".log", ".md":
		return r.Text(text)
	}
	if r.secret(name) { // it is one, as in the folders that Kubernetes mounts
		r.Learn(text)
		return redacted + "\n"
	}
	return r.Text(text)
}

// Text redacts logs, reports, scripts and the XML of Hadoop.
func (r *redactor) Text(text string) string {
	text = r.pem.ReplaceAllString(text, redacted)
	text = r.property.ReplaceAllStringFunc(text, r.hadoop)
	text = r.element.ReplaceAllStringFunc(text, func(found string) string {
		parts := r.element.FindStringSubmatch(found)
		if !r.secret(parts[1]) || strings.TrimSpace(parts[2]) == "" {
			return found
		}
		r.Learn(parts[2])
		return strings.Replace(found, ">"+parts[2]+"<", ">"+redacted+"<", 1)
	})
	text = r.bearer.ReplaceAllString(text, "$1 "+redacted)
	text = r.uri.ReplaceAllStringFunc(r.pairs(text), secrets.MaskURI)
	return r.learned(text)
}

// hadoop redacts one property of a file such as core-site.xml.
func (r *redactor) hadoop(property string) string {
	name := r.name.FindStringSubmatch(property)
	if name == nil || !r.secret(name[1]) {
		return property
	}
	return r.value.ReplaceAllStringFunc(property, func(found string) string {
		value := r.value.FindStringSubmatch(found)[2]
		r.Learn(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(value), "<![CDATA["), "]]>"))
		if value == "" {
			return found
		}
		return "<value>" + redacted + "</value>"
	})
}

// pairs looks into values, too: they may hold options with values of their own.
func (r *redactor) pairs(text string) string {
	return r.pair.ReplaceAllStringFunc(text, func(found string) string {
		parts := r.pair.FindStringSubmatch(found)
		value, quote := parts[3], ""
		for _, q := range []string{`\"`, `"`, `'`} {
			if inner, ok := strings.CutPrefix(value, q); ok && strings.HasSuffix(inner, q) {
				value, quote = strings.TrimSuffix(inner, q), q
				break
			}
		}
		if r.secret(parts[1]) && value != "" {
			if strings.Contains(parts[1], ".") { // it is a property, and not a word with a colon in a sentence
				r.Learn(value)
			}
			value = redacted
		} else {
			value = r.pairs(value)
		}
		return parts[1] + parts[2] + quote + value + quote
	})
}

// learned hides values that were secret elsewhere.
func (r *redactor) learned(text string) string {
	if r.replace == nil {
		values := make([]string, 0, len(r.values))
		for v := range r.values {
			values = append(values, v)
		}
		slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) }) // one may begin another
		var pairs []string
		for _, v := range values {
			pairs = append(pairs, v, redacted)
		}
		r.replace = strings.NewReplacer(pairs...)
	}
	return r.replace.Replace(text)
}

// properties is for files of properties and of environment variables, whose values end with the line.
func (r *redactor) properties(text string) string {
	var b strings.Builder
	hidden := false // the value goes on
	for line := range strings.Lines(text) {
		key := strings.TrimLeft(line, " \t")
		end := strings.IndexAny(key, "=: \t\n")
		switch {
		case hidden:
		case end > 0 && key[0] != '#' && key[0] != '!' && r.secret(key[:end]) && strings.TrimSpace(key[end:]) != "":
			r.Learn(strings.Trim(key[end:], "=: \t\r\n\\\"'"))
			b.WriteString(key[:end] + "=" + redacted + "\n")
			hidden = true
		default:
			b.WriteString(r.Text(line))
			continue
		}
		hidden = strings.HasSuffix(strings.TrimRight(line, "\r\n"), `\`)
	}
	return b.String()
}

// yaml redacts manifests, and JSON. One that cannot be read is left out: nobody knows what is secret in it.
func (r *redactor) yaml(text string) string {
	var b strings.Builder
	in, out := yaml.NewDecoder(strings.NewReader(text)), yaml.NewEncoder(&b)
	out.SetIndent(2)
	for {
		var document yaml.Node
		err := in.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			r.node(&document, false)
			err = out.Encode(&document)
		}
		if err != nil {
			return fmt.Sprintf("# left out: %v\n", err)
		}
	}
	out.Close()
	return r.learned(b.String())
}

// node redacts a node and those below it. hidden: it is the value of something secret.
func (r *redactor) node(n *yaml.Node, hidden bool) {
	for _, comment := range []*string{&n.HeadComment, &n.LineComment, &n.FootComment} {
		*comment = r.Text(*comment)
	}
	switch n.Kind {
	case yaml.ScalarNode:
		switch {
		case n.Tag == "!!null" || n.Value == "":
		case hidden:
			r.Learn(n.Value)
			if plain, err := base64.StdEncoding.DecodeString(n.Value); err == nil {
				r.Learn(string(plain))
			}
			n.Value, n.Tag, n.Style = redacted, "!!str", n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle)
		default:
			n.Value = r.Text(n.Value)
		}
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			key := n.Content[i]
			r.node(key, false)
			r.node(n.Content[i+1], hidden || r.hides(n, key.Value))
		}
	default:
		for _, child := range n.Content {
			r.node(child, hidden)
		}
	}
}

// hides says whether what a mapping has under a key is secret.
func (r *redactor) hides(mapping *yaml.Node, key string) bool {
	switch {
	case strings.HasSuffix(key, "Ref"), strings.HasSuffix(key, "Name"): // of a Secret: only says where it is
		return false
	case slices.Contains([]string{"data", "stringData"}, key) && field(mapping, "kind") == "Secret":
		return true
	case key == "value" && r.secret(field(mapping, "name")):
		return true
	}
	return r.secret(key)
}

// field is a scalar of a mapping; "" if there is none.
func field(mapping *yaml.Node, key string) string {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key && mapping.Content[i+1].Kind == yaml.ScalarNode {
			return mapping.Content[i+1].Value
		}
	}
	return ""
}
