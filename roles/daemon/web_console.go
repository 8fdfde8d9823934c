package daemon

import (
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
)

const unknownHost = "The console does not answer to this host name. Open it by the master's IP address, or add the name to goosefs.master.web.hosts."

// notS3 is for S3 clients. They take a page that comes with 200 for an internal error, and try again.
const notS3 = "<Error><Code>InvalidRequest</Code><Message>This port serves web pages. S3 is served by goosefs proxy, at port 9211 by default.</Message></Error>"

// others serves the console. Without one, and under a name that it does not answer to, there is only the front page.
func (s *PageServer) others(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.Header.Get("Authorization"), "AWS") {
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(http.StatusBadRequest)
		io.WriteString(w, notS3)
		return
	}
	note := ""
	if service := s.service.Load(); service != nil && service.Console != nil {
		if isOwnHost(r.Host, service.Hosts) {
			service.Console.ServeHTTP(w, r)
			return
		}
		note = unknownHost
	}
	switch {
	case r.URL.Path == "/" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		s.front(w, r, note)
	case note != "":
		http.Error(w, note, http.StatusMisdirectedRequest)
	default:
		http.NotFound(w, r)
	}
}

// isOwnHost says whether the Host header of a request names this server. A foreign site can make its own name lead here, and its
// scripts could then read the pages.
func isOwnHost(header string, names []string) bool {
	host, _, err := net.SplitHostPort(header)
	if err != nil {
		host = strings.Trim(header, "[]")
	}
	host = strings.TrimSuffix(host, ".")
	same := func(name string) bool { return name != "" && strings.EqualFold(strings.TrimSuffix(name, "."), host) }
	return net.ParseIP(host) != nil || same("localhost") || slices.ContainsFunc(names, same)
}
