package certs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// masters are asked on a new connection each time, which shows the certificate that is in the folder now.
type masters struct {
	network   wire.Network
	addresses []string
}

const (
	answerWithin = 3 * time.Second
	maxAsked     = 32 // addresses in one round, whatever the masters say
)

// errNoAnswer says that asking again may help.
var errNoAnswer = errors.New("no master answers")

// ask tries the masters in turn, from any one on, until one does what is asked or refuses it for all. The leader that one names is next,
// also if it is not in the list.
func (m masters) ask(ctx context.Context, call func(context.Context, clusterpb.CertificatesClient) error) error {
	var reasons []string
	first, asked := rand.IntN(max(1, len(m.addresses))), map[string]bool{"": true}
	for next := slices.Concat(m.addresses[first:], m.addresses[:first]); len(next) > 0 && len(asked) <= maxAsked; {
		addr := next[0]
		if next = next[1:]; asked[addr] {
			continue
		}
		asked[addr] = true
		err := m.askOne(ctx, addr, call)
		if err == nil {
			return nil
		}
		if leader, standby := wire.LeaderHint(err); standby {
			next = slices.Insert(next, 0, leader)
		} else if !wire.Unreached(err) {
			switch status.Code(err) {
			case codes.DeadlineExceeded, codes.Unimplemented, codes.FailedPrecondition: // silent, no master, founding, or without TLS or the key
			default:
				return errors.New(wire.Reason(err))
			}
		}
		reasons = append(reasons, addr+": "+wire.Reason(err))
	}
	return fmt.Errorf("%w: %s", errNoAnswer, strings.Join(reasons, "; "))
}

func (m masters) askOne(ctx context.Context, addr string, call func(context.Context, clusterpb.CertificatesClient) error) error {
	conn, err := wire.Dial(wire.ToMasters(m.network), addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	return call(ctx, clusterpb.NewCertificatesClient(conn))
}

// insist asks for as long as an election may take.
func (m masters) insist(ctx context.Context, call func(context.Context, clusterpb.CertificatesClient) error) error {
	for end := time.Now().Add(answerWithin); ; {
		if err := m.ask(ctx, call); !errors.Is(err, errNoAnswer) || time.Now().After(end) || !pause(ctx, answerWithin/10) {
			return err
		}
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
