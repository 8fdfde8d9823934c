package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// oldServer refuses the first of its unknown fields that a request has.
type oldServer struct {
	unknown [][2]string // the name, and the path that the refusal names
	got     []string
}

func (s *oldServer) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	s.got = append(s.got, string(body))
	if strings.Contains(string(body), "unreachable") {
		return nil, io.ErrUnexpectedEOF
	}
	for _, u := range s.unknown {
		if strings.Contains(string(body), u[0]) {
			status := fmt.Sprintf(`{"message":%q}`, "failed to create typed patch object: "+u[1]+": field not declared in schema")
			return &http.Response{StatusCode: 500, Body: io.NopCloser(strings.NewReader(status))}, nil
		}
	}
	return &http.Response{StatusCode: 200, Body: http.NoBody}, nil
}

func apply(to http.RoundTripper, body string) (*http.Response, error) {
	r, _ := http.NewRequest(http.MethodPatch, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/apply-patch+yaml")
	return to.RoundTrip(r)
}

func TestUnknownFieldsAreLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			whole  = `{"kind":"Set","spec":{"big":9007199254740993,"containers":[{"name":"a.b","resize":1},{"name":"c","resize":2}],"wait":10}}`
			pruned = `{"kind":"Set","spec":{"big":9007199254740993,"containers":[{"name":"a.b"},{"name":"c"}]}}`
			other  = `{"kind":"Other","spec":{"wait":10}}`
		)
		server := &oldServer{unknown: [][2]string{{"wait", ".spec.wait"}, {"resize", `.spec.containers[name="a.b"].resize`}}}
		to := downlevelTransport(server)
		expect := func(body, arrives string, requests int) {
			t.Helper()
			server.got = nil
			if answer, err := apply(to, body); err != nil || answer.StatusCode != 200 || len(server.got) != requests || server.got[requests-1] != arrives {
				t.Fatalf("the server got %q; the answer is %v, %v", server.got, answer, err)
			}
		}
		expect(whole, pruned, 3)
		expect(whole, pruned, 1)
		server.unknown = nil // an upgrade
		expect(other, other, 1)
		expect("kind: Set", "kind: Set", 1)
		time.Sleep(remember)
		expect(whole, whole, 1)
	})
}

func TestOtherFailuresArrive(t *testing.T) {
	server := &oldServer{unknown: [][2]string{{"wait", ".not.there"}}}
	answer, err := apply(downlevelTransport(server), `{"wait":1}`)
	if err != nil {
		t.Fatal(err)
	}
	if said, _ := io.ReadAll(answer.Body); answer.StatusCode != 500 || !strings.Contains(string(said), ".not.there") || len(server.got) != 1 {
		t.Errorf("%d %s after %d requests", answer.StatusCode, said, len(server.got))
	}
	if _, err := apply(downlevelTransport(server), `{"unreachable":1}`); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the error is %v", err)
	}
}
