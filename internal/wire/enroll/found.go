package enroll

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// silentGrace is how long a majority without certificates waits for the other masters, which may have the authority.
const silentGrace = 3 * time.Second

// founder is a master with a cluster token and no certificate. Exactly one of them creates the authority; the others get it from that one.
//
// Until then each answers Waiting on its journal port. The first by address creates the authority when a majority waits. It does not
// answer while it asks, so two that take themselves for the first cannot both succeed.
type founder struct {
	clusterpb.UnimplementedCertificatesServer
	first     bool
	temporary *pki.Credentials // of an authority that only secures the answer Waiting
	asking    atomic.Bool
	since     time.Time // when a majority began to wait; zero: it does not
}

// listen answers other masters until stop is called.
func (f *founder) listen(h Host, addr string, log *slog.Logger) (stop func(), err error) {
	files, err := h.Token.Found(h.Name, time.Now())
	if err != nil {
		return nil, err
	}
	folder, err := pki.Fixed(files)
	if err != nil {
		return nil, err
	}
	f.temporary = folder.Load()
	l, err := wire.NewTLS(h.Network, folder, wire.Required, nil).Listen(addr)
	if err != nil {
		return nil, err
	}
	server := wire.NewServer(log)
	clusterpb.RegisterCertificatesServer(server, f)
	go server.Serve(l)
	return func() {
		server.Stop()
		l.Close() // Serve may not have begun
	}, nil
}

// Join answers with the proof, and no files.
func (f *founder) Join(_ context.Context, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	reply, _, err := Grant(f.temporary, req)
	if err != nil {
		return nil, err
	}
	if f.asking.Load() {
		return nil, status.Error(codes.Unavailable, "it is looking for the cluster's authority, too")
	}
	return &clusterpb.CertificateFiles{Proof: reply.GetProof()}, nil
}

// decide reports whether this master creates the authority now, given the answers of all others, or else what it waits for.
func (f *founder) decide(others Answers, now time.Time) (create bool, waitsFor string) {
	all, waiting := len(others)+1, others.Count(Waiting)+1
	switch {
	case others.Count(Behind) > 0:
		f.since = time.Time{}
		return false, "a quorum of the masters that have the cluster's certificate authority: see goosefs fsadmin doctor masters"
	case others.Count(Untimely) > 0:
		f.since = time.Time{}
		return false, "the clocks of the masters to agree"
	case waiting <= all/2:
		f.since = time.Time{}
		return false, fmt.Sprintf("more masters with this token: %d of %d are running, %d are needed", waiting, all, all/2+1)
	case !f.first:
		return false, "the first master to create the cluster's certificate authority"
	case f.since.IsZero():
		f.since = now
	}
	return waiting == all || now.Sub(f.since) >= silentGrace, "the other masters, which may have the cluster's certificate authority"
}

// ask is [Host.Ask] for a master, which may create the files itself.
func (f *founder) ask(ctx context.Context, h Host, log *slog.Logger) (files pki.Files, answers Answers, waitsFor string, err error) {
	f.asking.Store(f.first)
	if files, answers, err = h.Ask(ctx); files != nil || err != nil {
		return files, answers, "", err
	}
	create, waitsFor := f.decide(answers, time.Now())
	if !create || ctx.Err() != nil {
		f.asking.Store(false)
		return nil, answers, waitsFor, nil
	}
	if files, err = h.Token.Found(h.Name, time.Now()); err == nil {
		files[pki.SecretsKeyFile] = secrets.NewKey()
		log.Info("creating the cluster's certificate authority")
	}
	return files, answers, "", err
}

// without returns the addresses other than own.
func without(addresses []string, own string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(addr string) bool { return addr == own })
}
