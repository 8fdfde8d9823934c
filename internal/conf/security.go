package conf

import (
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// A slip in another property leaves its default, with a warning. A slip in one that [Property.Protects] could leave a cluster more open than
// its operator believes, so it is an error: an empty value, a variable that is not set, or a name that was meant for such a property.

const (
	networksProperty = "goosefs.security.unverified.networks"
	mappingProperty  = "goosefs.security.group.mapping.class"
)

// protecting marks rows as security settings.
func protecting(rows []Property) []Property {
	for i := range rows {
		rows[i].Protects = true
	}
	return rows
}

// needsValue says whether a property may not be empty. An empty list of networks admits nobody.
func (p Property) needsValue() bool { return p.Protects && p.Name != networksProperty }

// checkSecurity says what is wrong with the value of a security setting, beyond its type.
func (p Property) checkSecurity(value string) error {
	switch {
	case p.needsValue() && strings.Trim(value, ", \t\"'") == "":
		return invalidf("a security setting may not be empty; give it a value, or remove it")
	case p.Name == networksProperty:
		return checkNetworks(SplitList(value))
	case p.Name == mappingProperty && !slices.Contains([]string{p.Default, "IdentityUserGroupsMapping"}, value[strings.LastIndex(value, ".")+1:]):
		return invalidf("write %s or IdentityUserGroupsMapping", p.Default)
	}
	return nil
}

func checkNetworks(networks []string) error {
	for _, text := range networks {
		_, notNetwork := netip.ParsePrefix(text)
		if _, notAddress := netip.ParseAddr(text); notNetwork != nil && notAddress != nil {
			return invalidf("%q is not a network or an address; write e.g. 10.1.0.0/16", text)
		}
	}
	return nil
}

// checkVariables refuses a text that refers to a variable without a value.
func (c *Conf) checkVariables(text string) error {
	for r, ok := cutReference(text); ok; r, ok = cutReference(r.after) {
		env := environment{get: c.env}
		if value, _ := env.expand("${"+r.name+"}", nil); strings.TrimSpace(value) == "" {
			return invalidf("the variable %s is empty or not set, and a security setting needs its value", r.name)
		}
	}
	return nil
}

// concernsSecurity says whether a name is that of a security setting, or was meant to be.
func (s *schema) concernsSecurity(name string) bool {
	p, _ := s.find(name)
	return p.Protects || s.checkName(name) != nil
}

// checkName refuses a name that asks for protection, and would have no effect.
func (s *schema) checkName(name string) error {
	p, known := s.find(name)
	if known && (p.filler == "" || p.Protects) {
		return nil
	}
	if meant := s.meantSetting(name); meant != "" {
		return invalidf("no such property; did you mean %s?", meant)
	}
	words, passedOn := wordsOf(name), known && p.Ignored == ""
	if !passedOn && len(words) > 0 && isFamily(words[0]) && slices.ContainsFunc(words, isSecurityWord) {
		return invalidf("no such security setting, so it would protect nothing; correct its name, or remove it (docs/reference/properties.md has all)")
	}
	return nil
}

// meantSetting is the security setting that an unknown name nearly is, also with another beginning; "" if there is none.
func (s *schema) meantSetting(name string) string {
	own := stem(name)
	for _, full := range slices.Backward(s.names) { // so tls.folder is the cluster's, not the proxy's
		if s.byName[full].Protects && editDistance(own, stem(full), 2) < 2 {
			return full
		}
	}
	if near := s.nearest(gooseName(name)); s.byName[near].Protects {
		return near
	}
	return ""
}

// stem is a name without separators, and without the first words, which only say whose property it is.
func stem(name string) string {
	words := wordsOf(name)
	for len(words) > 0 && (isFamily(words[0]) || slices.Contains(strings.Fields("master worker user client fuse proxy security authorization"), words[0])) {
		words = words[1:]
	}
	return strings.Join(words, "")
}

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

func isFamily(word string) bool {
	return editDistance(word, "goosefs", 3) < 3 || editDistance(word, "alluxio", 3) < 3
}

func isSecurityWord(word string) bool {
	return editDistance(word, "security", 3) < 3 || slices.Contains(strings.Fields("authentication authorization impersonation kerberos ranger tls ssl"), word)
}
