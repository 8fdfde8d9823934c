package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"unicode"
	"unicode/utf8"

	"goosefs/internal/conf"

	"go.yaml.in/yaml/v3"
)

// A Document is one object of a file: one of Dataset, Runtime, Secret and DataLoad is set.
type Document struct {
	File     string
	Line     int
	Dataset  *Dataset
	Runtime  *Runtime
	Secret   *Secret
	DataLoad *DataLoad

	// idle are its fields without meaning on bare hosts.
	idle []idleField
}

// Parse reads the documents of one file, separated by --- lines. name is for
// messages.
func Parse(name string, r io.Reader) ([]Document, []Warning, error) {
	docs, warnings, err := parse(name, r)
	return docs, append(warnings, idleWarning(docs)...), err
}

// parse is Parse without the warning about fields without meaning, of which there
// is one for all files.
func parse(name string, r io.Reader) ([]Document, []Warning, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if err != nil {
		return nil, nil, err
	}
	if len(data) > maxFile {
		return nil, nil, &fs.PathError{Op: "read manifest", Path: name, Err: syscall.EFBIG}
	}
	lines := strings.Split(conf.DecodeText(data), "\n")
	for i, line := range lines {
		plain, ok := plainLine(line)
		if !ok {
			return nil, nil, &Error{File: name, Line: i + 1, Reason: conf.NotUTF8}
		}
		lines[i] = plain
	}
	text := strings.Join(lines, "\n")
	d := &decoder{file: name, seen: map[*yaml.Node]bool{}}
	var docs []Document
	for y := yaml.NewDecoder(strings.NewReader(text)); ; {
		var root yaml.Node
		err := y.Decode(&root)
		switch {
		case err == io.EOF:
			if strings.TrimSpace(text) == "" {
				d.warnings = append(d.warnings, Warning{File: name, Text: "the file is empty"})
			}
			return docs, d.warnings, d.err()
		case err != nil:
			return nil, nil, syntaxError(name, text, err)
		case len(docs) == maxDocuments:
			return nil, nil, &Error{File: name, Line: root.Line, Reason: fmt.Sprintf("more than %d documents; split the file", maxDocuments)}
		}
		if len(root.Content) > 0 && !isNull(root.Content[0]) {
			docs = append(docs, d.document(root.Content[0]))
		}
	}
}

// syntaxError explains why text is no YAML. A tab is by far the most frequent reason, and the fence of a Markdown page comes along
// when a manifest is copied; the reader's own message hides both.
func syntaxError(name, text string, err error) error {
	for i, line := range strings.Split(text, "\n") {
		indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]
		if column := strings.IndexByte(indent, '\t'); column >= 0 {
			return &Error{File: name, Line: i + 1, Column: column + 1, Reason: "a tab in the indentation; write spaces"}
		}
		if strings.HasPrefix(line, "```") {
			return &Error{File: name, Line: i + 1, Reason: "a line with ``` is not YAML; remove it"}
		}
	}
	return &Error{File: name, Reason: "not YAML: " + strings.TrimPrefix(err.Error(), "yaml: ")}
}

const (
	kindDataset = "Dataset"
	kindRuntime = "GooseFSRuntime"
	kindSecret  = "Secret"
	kindLoad    = "DataLoad"
)

// document decodes one object, whichever kind it is.
func (d *decoder) document(n *yaml.Node) Document {
	doc := Document{File: d.file, Line: n.Line}
	before := len(d.problems)
	if d.inspect(n); len(d.problems) > before {
		return doc
	}
	d.idle = nil
	if n.Kind != yaml.MappingNode {
		d.refuse(n, "", written(n), "not a manifest; write apiVersion, kind, metadata and spec")
		return doc
	}
	var apiVersion, kind string
	var meta metadata
	head := fields{
		"apiVersion": d.text(&apiVersion), "kind": d.text(&kind), "metadata": d.metadata(&meta),
		"spec": func(*yaml.Node, string) {}, "status": nil,
	}
	version := APIVersion
	if k := child(n, "kind"); k != nil && k.Value == kindSecret {
		doc.Secret, version = &Secret{}, "v1"
		delete(head, "spec")
		maps.Copy(head, d.secret(doc.Secret))
	}
	d.object(n, "", head)
	spec := &yaml.Node{Kind: yaml.MappingNode, Line: n.Line, Column: n.Column}
	if s := child(n, "spec"); s != nil && !isNull(s) {
		spec = s
	}
	if apiVersion != version {
		d.refuse(orNode(child(n, "apiVersion"), n), "apiVersion", short(apiVersion), "write "+version)
	}
	switch kind {
	case kindDataset:
		doc.Dataset = d.dataset(spec)
		doc.Dataset.Name, doc.Dataset.Namespace = meta.name, meta.namespace
	case kindRuntime:
		doc.Runtime = d.runtime(spec)
		doc.Runtime.Name, doc.Runtime.Namespace = meta.name, meta.namespace
	case kindLoad:
		doc.DataLoad = d.dataLoad(spec)
		doc.DataLoad.Name, doc.DataLoad.Namespace = meta.name, meta.namespace
		doc.DataLoad.DatasetNamespace = cmp.Or(doc.DataLoad.DatasetNamespace, meta.namespace)
	case kindSecret:
		doc.Secret.Name, doc.Secret.Namespace = meta.name, meta.namespace
	default:
		d.refuse(orNode(child(n, "kind"), n), "kind", short(kind), "write Dataset, GooseFSRuntime, DataLoad or Secret")
	}
	if meta.name == "" && !meta.refused {
		d.refuse(orNode(child(n, "metadata"), n), "metadata.name", "", "missing; write the name of the dataset, e.g. hbase")
	}
	doc.idle = d.idle
	return doc
}

// metadata is what is used of an object's metadata.
type metadata struct {
	name, namespace string
	refused         bool // the name is there, and wrong
}

const defaultNamespace = "default"

// label is a DNS label, since names of pods and hosts are made of it.
var label = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)

func (d *decoder) metadata(into *metadata) field {
	into.namespace = defaultNamespace
	checked := func(s *string) field {
		return func(n *yaml.Node, at string) {
			before := len(d.problems)
			d.text(s)(n, at)
			if len(d.problems) == before && (len(*s) > 63 || !label.MatchString(*s)) {
				d.refuse(n, at, short(*s), "write at most 63 small letters, digits and dashes, with a letter or digit at both ends")
			}
		}
	}
	return func(n *yaml.Node, at string) {
		before := len(d.problems)
		known := fields{"name": checked(&into.name), "namespace": checked(&into.namespace)}
		for _, name := range []string{
			"labels", "annotations", "generateName", "finalizers", "ownerReferences", "creationTimestamp", "deletionTimestamp",
			"deletionGracePeriodSeconds", "resourceVersion", "uid", "generation", "managedFields", "selfLink",
		} {
			known[name] = nil
		}
		d.object(n, at, known)
		into.refused = len(d.problems) > before
	}
}

// child returns the value of a key, nil when there is none.
func child(mapping *yaml.Node, key string) *yaml.Node {
	mapping = resolve(mapping)
	if mapping.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return resolve(mapping.Content[i+1])
		}
	}
	return nil
}

func orNode(n, other *yaml.Node) *yaml.Node {
	if n == nil {
		return other
	}
	return n
}

// idleWarning is the one warning about fields that do nothing here, and the one about properties of Alluxio.
func idleWarning(docs []Document) (warnings []Warning) {
	var names, foreign []string
	for _, doc := range docs {
		slices.SortStableFunc(doc.idle, func(a, b idleField) int { return a.line - b.line })
		for _, f := range doc.idle {
			text := f.name + " (" + place(f.file, f.line, 0) + ")"
			if f.foreign {
				foreign = append(foreign, text)
			} else {
				names = append(names, text)
			}
		}
	}
	if len(names) > 0 {
		warnings = append(warnings, Warning{Text: "fields that have no meaning on bare hosts: " + strings.Join(names, ", ")})
	}
	if len(foreign) > 0 {
		warnings = append(warnings, Warning{Text: conf.ForeignWarning(foreign)})
	}
	return warnings
}

// Limits on what a document may be. Manifests of people have a few dozen nodes.
const (
	maxFile      = 1 << 20
	maxDepth     = 50
	maxNodes     = 20_000 // with aliases expanded
	maxDocuments = 100
)

// inspect checks a document for what no field may have: depth, aliases that
// multiply, keys given twice. What it lets pass can be walked without care.
func (d *decoder) inspect(root *yaml.Node) {
	nodes := 0
	var walk func(n *yaml.Node, depth int) bool
	walk = func(n *yaml.Node, depth int) bool {
		nodes++
		switch {
		case nodes > maxNodes:
			d.refuse(n, "", "", fmt.Sprintf("more than %d values once aliases are expanded; write less, or without aliases", maxNodes))
			return false
		case depth > maxDepth:
			d.refuse(n, "", "", fmt.Sprintf("nested more than %d deep, or an alias within itself; no manifest needs that", maxDepth))
			return false
		}
		if n.Kind == yaml.AliasNode {
			return walk(n.Alias, depth+1)
		}
		if n.Kind == yaml.MappingNode {
			d.duplicates(n)
		}
		for _, child := range n.Content {
			if !walk(child, depth+1) {
				return false
			}
		}
		return true
	}
	walk(root, 0)
}

// duplicates refuses keys that one mapping has twice, each mapping once however
// often aliases lead to it.
func (d *decoder) duplicates(mapping *yaml.Node) {
	if d.seen[mapping] {
		return
	}
	d.seen[mapping] = true
	lines := map[string]int{}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		key := mapping.Content[i]
		if line, ok := lines[key.Value]; ok && key.Kind == yaml.ScalarNode {
			d.refuse(key, key.Value, "", fmt.Sprintf("already given in line %d; keep one", line))
		}
		lines[key.Value] = key.Line
	}
}

// Text that was copied from a web page or a word processor has blanks and quotation marks that look like those of YAML and
// are letters to it. plainLine writes them as YAML does, where they can be nothing else: around values, not within them.

// plainLine is one line as it was meant. ok is false when something other than a comment in it is not UTF-8.
func plainLine(line string) (plain string, ok bool) {
	s := lineScanner{text: line, atValue: true, afterBlank: true}
	for s.text != "" {
		if s.text[0] == '#' && s.afterBlank {
			return s.out.String() + strings.ToValidUTF8(s.text, "?"), true
		}
		if !s.next() {
			return line, false
		}
	}
	return s.out.String(), true
}

type lineScanner struct {
	text       string // what remains
	out        strings.Builder
	atValue    bool // a value, a key or a dash can begin here
	afterBlank bool
	unclosed   [2]bool // no mark of this kind ends a value in the rest of the line
}

// next takes a run of blanks, a quoted text or a character. It is false for what is not UTF-8.
func (s *lineScanner) next() bool {
	if rest := strings.TrimLeftFunc(s.text, isBlank); len(rest) < len(s.text) {
		s.blanks(s.text[:len(s.text)-len(rest)], rest)
		return true
	}
	r, size := utf8.DecodeRuneInString(s.text)
	if r == utf8.RuneError && size == 1 {
		return false
	}
	if s.atValue && s.quoted(r) {
		return true
	}
	following := s.text[size:]
	begin, _ := utf8.DecodeRuneInString(following)
	separated := following == "" || isBlank(begin)
	switch {
	case s.atValue && separated && strings.ContainsRune("-‐‑–—", r):
		s.out.WriteByte('-') // before an item of a list
	default:
		s.out.WriteString(s.text[:size])
		s.atValue = r == ':' && separated || strings.ContainsRune("[{,", r)
	}
	s.text, s.afterBlank = following, false
	return true
}

// blanks writes a run of blanks: plain ones where it separates, else as it is.
func (s *lineScanner) blanks(run, rest string) {
	if s.atValue || endsValue(rest) {
		run = strings.Map(func(r rune) rune {
			switch {
			case r == '\t' || r == '\r':
				return r
			case isInvisible(r):
				return -1
			}
			return ' '
		}, run)
	}
	s.out.WriteString(run)
	s.text, s.afterBlank = rest, true
}

// quoted takes a text in quotation marks of one kind, straight or not, that is a whole value. It is false if there is none.
func (s *lineScanner) quoted(first rune) bool {
	for k, kind := range []struct{ marks, straight, escaped string }{{`"“”„‟″＂`, `"`, `\"`}, {`'‘’‚‛′＇`, `'`, `''`}} {
		if s.unclosed[k] || !strings.ContainsRune(kind.marks, first) {
			continue
		}
		begin := utf8.RuneLen(first)
		for i, r := range s.text[begin:] {
			if !strings.ContainsRune(kind.marks, r) {
				continue
			}
			after := s.text[begin+i+utf8.RuneLen(r):]
			if !endsValue(strings.TrimLeftFunc(after, isBlank)) {
				continue
			}
			inner := s.text[begin : begin+i]
			if !utf8.ValidString(inner) {
				return false
			}
			if string(first) != kind.straight {
				inner = strings.ReplaceAll(inner, kind.straight, kind.escaped)
			}
			s.out.WriteString(kind.straight + inner + kind.straight)
			s.text, s.atValue, s.afterBlank = after, false, false
			return true
		}
		s.unclosed[k] = true
	}
	return false
}

// endsValue says whether a value ends before rest.
func endsValue(rest string) bool { return rest == "" || strings.IndexByte(",]}:#", rest[0]) >= 0 }

func isBlank(r rune) bool { return unicode.IsSpace(r) || isInvisible(r) }

func isInvisible(r rune) bool { return strings.ContainsRune("\u200B\u2060\uFEFF", r) }

// Stdin is the path that stands for standard input.
const Stdin = "-"

// ReadPaths reads the documents of files, of all *.yaml and *.yml files of
// folders (sorted by name, not below), and of stdin for "-". What is wrong with
// any of them is reported at once.
func ReadPaths(paths []string, stdin io.Reader) ([]Document, []Warning, error) {
	var docs []Document
	var warnings []Warning
	var errs []error
	add := func(name string, r io.Reader) {
		d, w, err := parse(name, r)
		docs, warnings, errs = append(docs, d...), append(warnings, w...), append(errs, err)
	}
	for _, p := range paths {
		if p == Stdin {
			add("standard input", stdin)
			continue
		}
		files, err := expand(p)
		errs = append(errs, err)
		for _, file := range files {
			f, err := os.Open(file)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			add(file, f)
			f.Close()
		}
	}
	return docs, append(warnings, idleWarning(docs)...), errors.Join(errs...)
}

// expand lists the files that a path stands for.
func expand(p string) ([]string, error) {
	info, err := os.Stat(p)
	switch {
	case err != nil:
		return nil, err
	case !info.IsDir():
		return []string{p}, nil
	}
	entries, err := os.ReadDir(p)
	var files []string
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); !e.IsDir() && (ext == ".yaml" || ext == ".yml") {
			files = append(files, filepath.Join(p, e.Name()))
		}
	}
	if err == nil && len(files) == 0 {
		err = &Error{File: p, Reason: "a folder without .yaml or .yml files; name another, or a file"}
	}
	slices.Sort(files)
	return files, err
}

// Unused are the fields that this package takes no notice of: those that only Kubernetes gives a meaning, such as
// spec.master.resources, and properties that goosefs does not have.
func (doc Document) Unused() []string {
	var names []string
	for _, f := range doc.idle {
		names = append(names, f.name)
	}
	return names
}
