package auth

import (
	"io"
	"time"

	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

type saslStream = grpc.BidiStreamingServer[pb.SaslMessage, pb.SaslMessage]

// Authenticate begins a session, and ends it when the stream ends, which the client does.
func (g *Gate) Authenticate(stream saslStream) error {
	if err := g.enter(); err != nil {
		return err
	}
	defer g.leave()
	// The client's call does not come back before headers do.
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	first, err := g.first(stream)
	if err != nil {
		return err
	}
	from, err := g.originOf(stream.Context(), true)
	if err != nil {
		return err
	}
	var id Identity
	said, err := claimOf(first)
	if err == nil {
		id, err = g.options.identify(from, said)
	}
	if err != nil {
		g.options.Log.Debug("refused a client", "channel", first.GetChannelRef(), "err", err)
		return err
	}
	channel := first.GetClientId()
	if err := g.begin(channel, said); err != nil {
		return err
	}
	defer g.end(channel)
	if err := stream.Send(&pb.SaslMessage{MessageType: pb.SaslMessageType_SUCCESS.Enum()}); err != nil {
		return err
	}
	g.options.Log.Debug("session started", "user", id.User, "by", id.By, "proof", id.Proof, "channel", first.GetChannelRef())
	_, err = stream.Recv()
	switch {
	case err == io.EOF || stream.Context().Err() != nil:
		return nil
	case err != nil:
		return err
	}
	return refuse("the session of channel %q has already started; its stream takes no more messages", channel)
}

// first waits for what the client says first, for as long as a handshake may take.
func (g *Gate) first(stream saslStream) (*pb.SaslMessage, error) {
	type received struct {
		message *pb.SaslMessage
		err     error
	}
	said := make(chan received, 1)
	go func() { // ends with the stream, which ends with its handler
		message, err := stream.Recv()
		said <- received{message, err}
	}()
	late := time.NewTimer(g.options.Handshake)
	defer late.Stop()
	select {
	case r := <-said:
		if r.err == io.EOF {
			return nil, refuse("the client closed the stream without a message")
		}
		return r.message, r.err
	case <-late.C:
		return nil, refuse("the client sent no message for %v", g.options.Handshake)
	}
}

// claimOf reads the message with which a client opens its stream.
func claimOf(m *pb.SaslMessage) (claim, error) {
	if m.GetMessageType() != pb.SaslMessageType_CHALLENGE {
		return claim{}, refuse("the first message must be CHALLENGE, not %v", m.GetMessageType())
	}
	if scheme := m.GetAuthenticationScheme(); scheme != pb.ChannelAuthenticationScheme_SIMPLE {
		return claim{}, refuse("unsupported authentication scheme %v; set goosefs.security.authentication.type=SIMPLE on the client", scheme)
	}
	if err := checkID(m.GetClientId()); err != nil {
		return claim{}, refuse("%v", err)
	}
	p, err := parsePlain(m.GetMessage())
	if err != nil {
		return claim{}, refuse("%v", err)
	}
	if p.as == p.user {
		p.as = ""
	}
	return claim{p.user, p.as}, nil
}
