package console

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"goosefs/internal/wire/auth"
)

// mostOfForm is in bytes.
const mostOfForm = 4 << 10

// askForLogin shows the login page. It tells no more than /readyz does.
func (c *Console) askForLogin(w http.ResponseWriter, r *http.Request, status int, why error) {
	if errors.Is(why, auth.ErrNoLogin) {
		why = nil // the page says so
	}
	c.render(w, status, frame{Page: page{Title: "Login"}, NotReady: c.ready(r.Context()), Body: struct{ Refusal error }{why}})
}

// login exchanges a link for a cookie. The link may name another host: a tunnel or a proxy leads here under its own name.
func (c *Console) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, mostOfForm)
	link := strings.TrimSpace(r.PostFormValue("link"))
	session, err := c.options.Visitors.Login(link[strings.LastIndex(link, "#")+1:], connOf(r))
	if err != nil {
		c.askForLogin(w, r, http.StatusForbidden, err)
		return
	}
	c.options.Visitors.Logout(sessionOf(r))
	setSession(w, r, session, int(auth.SessionLife.Seconds()))
}

func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	c.options.Visitors.Logout(sessionOf(r))
	setSession(w, r, "", -1)
}

// setSession sets the cookie, and leads to the overview.
func setSession(w http.ResponseWriter, r *http.Request, session string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r), Value: session, Path: "/", MaxAge: seconds, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.Header.Get("X-Forwarded-Proto") == "https",
	})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

func sessionOf(r *http.Request) string {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return ""
	}
	return cookie.Value
}

// cookieName has the port that the browser uses: the consoles of one host, or behind tunnels, would otherwise replace each other's cookie.
func cookieName(r *http.Request) string {
	_, text, _ := net.SplitHostPort(r.Host)
	port, _ := strconv.ParseUint(text, 10, 16) // 0 is the scheme's own
	return "goosefs-console-" + strconv.FormatUint(port, 10)
}

// connOf is the connection of a request, which is one of TCP.
func connOf(r *http.Request) auth.VisitorConn {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	return auth.VisitorConn{Local: local, Remote: net.TCPAddrFromAddrPort(remote)}
}
