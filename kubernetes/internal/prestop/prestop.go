// Package prestop keeps the master of a deleted pod running while changes are pending. The kubelet runs it before it sends SIGTERM.
// Nothing else holds a master when its namespace is deleted: Kubernetes then asks no disruption budget and waits for no finalizer.
//
// The operator knows why the pod goes, and ends the wait as soon as the master is not needed. Without the operator the wait ends when
// nothing is pending.
package prestop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

const (
	// Command is the argument of goosefs-operator that runs this.
	Command = "pre-stop"
	// Port is where the wait is ended.
	Port = 26006
	// PodUID is the variable with the UID of the pod. A release has to name it.
	PodUID = "POD_UID"

	askEvery = time.Second
	// linger is how long a master stays that has no reason to: the operator has to learn from it that all is stored.
	linger = 10 * time.Second
)

// Run waits in a master's pod. args are the master's RPC and web ports.
func Run(ctx context.Context, args []string, uid string) error {
	if len(args) != 2 {
		return errors.New("name the RPC port and the web port of the master")
	}
	masters, err := client.New(client.Config{
		Masters: []string{net.JoinHostPort("127.0.0.1", args[0])}, Network: wire.TCP{}, Login: auth.Self(), RetryFor: askEvery, RefusedFor: askEvery,
	})
	if err != nil {
		return err
	}
	defer masters.Close()
	ctx, release := context.WithCancel(ctx)
	defer release()
	server := &http.Server{Addr: ":" + strconv.Itoa(Port), Handler: releases(uid, release), ReadHeaderTimeout: linger}
	defer server.Close()
	go server.ListenAndServe() // if the port is taken, the wait ends by itself
	wait(ctx, func(ctx context.Context) bool {
		left, err := masters.Backlog(ctx, "/", 0)
		if err != nil { // the names of the masters go with their namespace: a follower may have a leader that it cannot ask
			return call(ctx, http.MethodGet, net.JoinHostPort("127.0.0.1", args[1]), "readyz") == nil
		}
		return left.Total().Changes > 0
	})
	return nil
}

// wait returns when ctx ends, or the master has not been needed for a while.
func wait(ctx context.Context, needed func(context.Context) bool) {
	for last := time.Now(); time.Since(last) < linger; {
		ask, cancel := context.WithTimeout(ctx, linger)
		if needed(ask) {
			last = time.Now()
		}
		cancel()
		if !retry.Sleep(ctx, askEvery) {
			return
		}
	}
}

func releases(uid string, release func()) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != "/"+uid {
			http.NotFound(w, r)
			return
		}
		http.NewResponseController(w).Flush() // the process ends now
		release()
	})
}

// Release ends the wait of the pod with a UID. address is the pod's, with [Port].
func Release(ctx context.Context, address, uid string) error {
	return call(ctx, http.MethodPost, address, uid)
}

func call(ctx context.Context, method, address, path string) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+"/"+path, nil)
	if err != nil {
		return err
	}
	answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r) // never through a proxy
	if err != nil {
		return err
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", address, answer.Status)
	}
	return nil
}
