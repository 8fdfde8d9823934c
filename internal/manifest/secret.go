package manifest

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A Secret holds values that Datasets refer to. It is never printed.
type Secret struct {
	Name      string
	Namespace string
	Data      map[string]string // without line ends behind a value
}

// secretRef is an option of a mount whose value is in a Secret.
type secretRef struct {
	option      string
	secret, key string

	file, field string // where the reference stands
	node        *yaml.Node
}

// secretName is a name that a Secret or a key in one can have. It is a file's name, too.
var secretName = regexp.MustCompile(`^[-_a-zA-Z0-9][-._a-zA-Z0-9]{0,252}$`)

// secret decodes the fields of a Secret, which stand beside its kind. Messages do not show values.
func (d *decoder) secret(s *Secret) fields {
	s.Data = map[string]string{}
	var plain map[string]string // it wins
	accepted := func(*yaml.Node, string) {}
	return fields{
		"type": accepted, "immutable": accepted,
		"stringData": func(n *yaml.Node, at string) {
			d.secretTexts(n, at, func(_ *yaml.Node, _, key, value string) {
				if plain == nil {
					plain = map[string]string{}
				}
				plain[key], s.Data[key] = value, value
			})
		},
		"data": func(n *yaml.Node, at string) {
			d.secretTexts(n, at, func(n *yaml.Node, at, key, value string) {
				raw, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(value), ""))
				if _, given := plain[key]; err != nil {
					d.refuse(n, at, "", "not base64; encode the value, or write it below stringData")
				} else if !given {
					s.Data[key] = withoutLineEnd(string(raw))
				}
			})
		},
	}
}

// secretTexts decodes a mapping of names to texts.
func (d *decoder) secretTexts(n *yaml.Node, at string, take func(n *yaml.Node, at, key, value string)) {
	if n.Kind != yaml.MappingNode {
		d.refuse(n, at, "", "not an object; write key: value pairs below it, indented")
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := resolve(n.Content[i]), resolve(n.Content[i+1])
		switch {
		case key.Kind != yaml.ScalarNode || !secretName.MatchString(key.Value):
			d.refuse(key, at, "", "the name of a key has letters, digits, dashes, dots and underscores")
		case value.Kind != yaml.ScalarNode || value.ShortTag() != "!!str":
			d.refuse(value, at+"["+key.Value+"]", "", "not a text; put the value in quotes")
		default:
			take(value, at+"["+key.Value+"]", key.Value, withoutLineEnd(value.Value))
		}
	}
}

// withoutLineEnd drops what editors and echo put behind a value.
func withoutLineEnd(value string) string { return strings.TrimRight(value, "\r\n") }

// encryptOptions decodes options whose values are in Secrets.
func (d *decoder) encryptOptions(into *[]secretRef) field {
	return func(n *yaml.Node, at string) {
		d.list(n, at, func(n *yaml.Node, at string) {
			ref := secretRef{file: d.file, field: at + ".valueFrom.secretKeyRef", node: n}
			before := len(d.problems)
			named := func(s *string) field {
				return func(n *yaml.Node, at string) {
					if d.text(s)(n, at); *s != "" && !secretName.MatchString(*s) {
						d.refuse(n, at, short(*s), "not the name of a secret or of a key in one")
					}
				}
			}
			d.object(n, at, fields{
				"name": d.text(&ref.option),
				"valueFrom": func(n *yaml.Node, at string) {
					d.object(n, at, fields{"secretKeyRef": func(n *yaml.Node, at string) {
						ref.node = n
						d.object(n, at, fields{"name": named(&ref.secret), "key": named(&ref.key), "optional": nil})
					}})
				},
			})
			if len(d.problems) == before && (ref.option == "" || ref.secret == "" || ref.key == "") {
				d.refuse(n, at, "", "write the option's name, and name and key of valueFrom.secretKeyRef")
			}
			*into = append(*into, ref)
		})
	}
}

// reveal puts the values of Secrets into the options of mounts: of those among the documents, and of dir, which has a folder
// for each Secret with a file for each key, as Kubernetes mounts them; "" is none.
func (ds *Dataset) reveal(docs []Document, dir string) error {
	var errs []error
	for i := range ds.Mounts {
		m := &ds.Mounts[i]
		values := map[string]string{}
		for _, ref := range m.refs {
			value, err := ref.value(docs, ds.Namespace, dir)
			values[ref.option] = value
			errs = append(errs, err)
		}
		m.Options, m.refs = merge(m.Options, values), nil
		m.Secrets = slices.Sorted(maps.Keys(values))
	}
	return errors.Join(errs...)
}

// value finds what a reference refers to.
func (r secretRef) value(docs []Document, namespace, dir string) (string, error) {
	refuse := func(reason string) error {
		return &Error{File: r.file, Line: r.node.Line, Column: r.node.Column, Field: r.field, Reason: reason}
	}
	i := slices.IndexFunc(docs, func(doc Document) bool {
		return doc.Secret != nil && doc.Secret.Name == r.secret && doc.Secret.Namespace == namespace
	})
	if i >= 0 {
		value, ok := docs[i].Secret.Data[r.key]
		if !ok {
			return "", refuse("Secret " + r.secret + " in " + place(docs[i].File, docs[i].Line, 0) + " has no key " + r.key)
		}
		return value, nil
	}
	if dir == "" {
		return "", refuse("no Secret " + r.secret + " in namespace " + namespace + "; add a document of kind: Secret, or name a folder with " + r.secret + "/" + r.key + " by --secrets")
	}
	value, err := os.ReadFile(filepath.Join(dir, r.secret, r.key))
	if errors.Is(err, fs.ErrNotExist) {
		return "", refuse("no Secret " + r.secret + " among the manifests, and no file " + filepath.Join(dir, r.secret, r.key))
	}
	return withoutLineEnd(string(value)), err
}
