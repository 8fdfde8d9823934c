package hf

import (
	"errors"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

const always = -1

func TestMissing(t *testing.T) {
	h := newHub(t)
	_, err := h.open(t, "hf://o/none").Pin(t.Context())
	wantError(t, err, syscall.EACCES, "a dataset is hf://datasets/o/none")
	_, err = h.open(t, "hf://o/none", optToken, secret).Pin(t.Context())
	wantError(t, err, syscall.EACCES, "does not exist")
	_, err = h.open(t, "hf://o/r@v9").Pin(t.Context())
	wantError(t, err, syscall.EIO, `no branch, tag or commit "v9"`)
	_, err = h.open(t, "hf://o/r/none").Stat(t.Context(), "")
	wantError(t, err, syscall.ENOENT, "hf://o/r/none")
}

func TestDeniedAddress(t *testing.T) {
	u, err := New("hf://o/r", map[string]string{optEndpoint: newHub(t).URL}, link.AddressRule{Deny: link.LoopbackAddresses()})
	must(t, err)
	_, err = u.Pin(t.Context())
	wantError(t, err, syscall.EACCES, "not allowed")
}

// chunked answers without a length.
func chunked(body []byte, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer(http.StatusOK, "", header...)(w, r)
		w.(http.Flusher).Flush()
		w.Write(body)
	}
}

// No bad answer becomes bytes, a shorter listing, or "not found".
func TestFaults(t *testing.T) {
	data, other := ufstest.Bytes(5000), strings.Repeat("f", 40)
	for name, test := range map[string]struct {
		sort  string
		fault http.HandlerFunc
		errno syscall.Errno
		text  string
	}{
		"a web page":        {"revision", answer(200, "<html>"), syscall.EIO, "not one of a hub"},
		"no commit":         {"revision", answer(200, `{}`), syscall.EIO, "gives the commit"},
		"another commit":    {"revision", answer(200, `{"sha":"`+other+`"}`), syscall.EIO, "gives the commit"},
		"a mirror lacks it": {"revision", answer(404, ""), syscall.EIO, "has this repository"},
		"the token echoed":  {"revision", answer(403, "", "X-Error-Message", secret+" lacks a scope"), syscall.EACCES, "****** lacks a scope"},
		"listing gone":      {"tree", answer(404, "", "X-Error-Code", "EntryNotFound"), syscall.EIO, "404"},
		"listing null":      {"tree", answer(200, "null"), syscall.EIO, "not one of a hub"},
		"listing cut":       {"tree", answer(200, "[", "Content-Length", "9"), syscall.EIO, "EOF"},
		"no length":         {"tree", answer(200, `[{"type":"file","path":"f"}]`), syscall.EIO, "no length"},
		"circle":            {"tree", answer(200, "[]", "Link", `</x?cursor=1>; rel="next"`), syscall.EIO, "circle"},
		"no cursor":         {"tree", answer(200, "[]", "Link", `</x>; rel=next`), syscall.EIO, "no cursor"},
		"hub down":          {"tree", answer(502, ""), syscall.EIO, "502"},
		"file gone":         {"resolve", answer(404, "", "X-Error-Code", "EntryNotFound"), syscall.EIO, "404"},
		"access ended":      {"resolve", answer(404, "", "X-Error-Code", "RepoNotFound"), syscall.EACCES, "valid token"},
		"a pointer of LFS":  {"resolve", answer(200, "version https://git-lfs"), syscall.EIO, "5000 bytes in the commit"},
		"file of main":      {"resolve", answer(200, string(data), "X-Repo-Commit", other), syscall.EIO, "asked for the commit"},
		"redirect of main":  {"resolve", answer(302, "", "X-Repo-Commit", other, "Location", "/x"), syscall.EIO, "asked for the commit"},
		"redirect to ftp":   {"resolve", answer(302, "", "Location", "ftp://127.0.0.1/?SIGNED"), syscall.EACCES, "away from http"},
		"storage lacks it":  {"storage", answer(404, ""), syscall.EIO, "redirected to"},
		"storage refuses":   {"storage", answer(403, ""), syscall.EACCES, "redirected to"},
		"another range":     {"storage", answer(206, "0123456789", "Content-Range", "bytes 0-9/5000"), syscall.EIO, "asked for bytes 10-19"},
		"another total":     {"storage", answer(206, "0123456789", "Content-Range", "bytes 10-19/5001"), syscall.EIO, "but 5001"},
		"untold and short":  {"storage", chunked(data[:4999]), syscall.EIO, "another length"},
		"untold and empty":  {"storage", chunked(nil), syscall.EIO, "EOF"},
		"compressed":        {"storage", chunked(data, "Content-Encoding", "gzip"), syscall.EIO, "compressed"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHub(t)
			u := h.open(t, "hf://o/r@"+h.put("f", data), optToken, secret)
			h.fail(test.sort, always, test.fault)
			info, err := u.Stat(t.Context(), "f")
			if err == nil {
				_, err = ufstest.Read(t.Context(), u, "f", info.Version, 10, 10)
			}
			wantError(t, err, test.errno, test.text)
			h.fail("", 0, nil)
			wantBytes(t, u, "f", 10, data[10:20])
		})
	}
}

func TestPassingFaults(t *testing.T) {
	data := ufstest.Bytes(5000)
	for name, test := range map[string]struct {
		sort  string
		fault http.HandlerFunc
	}{
		"limit of the API":   {"tree", answer(429, "", "RateLimit", `"api";r=0;t=0`)},
		"limit of files":     {"resolve", answer(429, "")},
		"an empty page":      {"tree", answer(200, "[]", "Link", `</x?cursor=0>; rel="next"`)},
		"storage fails":      {"storage", answer(500, "")},
		"broken off":         {"storage", answer(206, string(data[10:20]), "Content-Range", "bytes 10-3999/5000", "Content-Length", "3990")},
		"no ranges":          {"storage", answer(200, string(data), "Content-Length", "5000")},
		"no ranges, no size": {"storage", chunked(data)},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHub(t)
			h.put("f", data)
			h.fail(test.sort, 1, test.fault)
			wantBytes(t, h.open(t, "hf://o/r"), "f", 10, data[10:4000])
		})
	}
}

// A limit that lasts longer than a call may wait is not tried again, and its end is passed on.
func TestLongRateLimit(t *testing.T) {
	h := newHub(t)
	h.fail("revision", always, answer(429, "", "RateLimit", `"api";r=0;t=240`, "RateLimit-Policy", `"fixed window";"api";q=500;w=300`))
	_, err := h.open(t, "hf://o/r").Pin(t.Context())
	wantError(t, err, syscall.EAGAIN, "higher with a token")
	if reason, _ := errors.AsType[*ufs.Reason](err); reason.RetryAfter != 4*time.Minute || h.count("revision") != 1 {
		t.Errorf("%+v after %d requests", reason, h.count("revision"))
	}
}
