package fetch

import (
	"net/url"
	"strings"
)

// Mask hides what is secret in a URL: user, password, query.
func Mask(raw string) string {
	u, err := url.Parse(raw)
	if err == nil && u.Opaque == "" {
		if _, password := u.User.Password(); u.User != nil && (password || !namesContainer(u.Scheme)) {
			u.User = url.User("******")
		}
		if u.RawQuery != "" {
			u.RawQuery = "******"
		}
		return strings.ReplaceAll(u.String(), "%2A", "*")
	}
	// Not a URL: keep nothing between the scheme and the last @, nor after a ?.
	raw, _, _ = strings.Cut(raw, "?")
	if at := strings.LastIndexByte(raw, '@'); at >= 0 {
		scheme, _, found := strings.Cut(raw, "://")
		if found {
			return scheme + "://******" + raw[at:]
		}
		return "******" + raw[at:]
	}
	return raw
}

// namesContainer reports whether the URIs of a scheme have a container of Azure in the place of a user.
func namesContainer(scheme string) bool {
	return scheme == "az" || strings.HasPrefix(scheme, "abfs") || strings.HasPrefix(scheme, "wasb")
}

// SameOrigin compares scheme, host and port.
func SameOrigin(a, b *url.URL) bool {
	return strings.EqualFold(a.Scheme, b.Scheme) && strings.EqualFold(a.Hostname(), b.Hostname()) && Port(a) == Port(b)
}

// Port is the port of a URL, or that of its scheme.
func Port(u *url.URL) string {
	if p := u.Port(); p != "" {
		return p
	}
	if strings.EqualFold(u.Scheme, "https") {
		return "443"
	}
	return "80"
}

// Secure refuses a redirect that leads from https to http, or to another protocol.
func Secure(from, to *url.URL) error {
	if to.Scheme != "https" && (to.Scheme != "http" || from.Scheme == "https") {
		return &Strayed{To: to, Why: "away from " + from.Scheme}
	}
	return nil
}
