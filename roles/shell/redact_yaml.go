package shell

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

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
