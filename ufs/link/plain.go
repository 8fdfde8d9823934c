package link

import (
	"context"
	"io"
)

// Request makes one request of a source that has no [Transport].
func (l *Link) Request(ctx context.Context, kind Kind, request func(context.Context) error) error {
	ctx, t, err := l.Begin(ctx, kind, 0)
	if err != nil {
		return err
	}
	defer t.End()
	err = explainTimeout(ctx, t.explainStall(request(ctx)))
	t.Answered(err)
	return err
}

// Open is [Link.Request] for a read of size bytes.
func (l *Link) Open(ctx context.Context, size int64, open func(context.Context) (io.ReadCloser, error)) (io.ReadCloser, error) {
	ctx, t, err := l.Begin(ctx, Stream, size)
	if err != nil {
		return nil, err
	}
	body, err := open(ctx)
	err = t.explainStall(err)
	if t.Answered(err); err != nil {
		t.End()
		return nil, err
	}
	return &answerBody{body: body, transfer: t}, nil
}

// answerBody reads a body through its transfer, and ends that.
type answerBody struct {
	body     io.ReadCloser
	transfer *Transfer
	broken   func() // is called if the body breaks off; may be nil
}

// Read implements io.Reader.
func (b *answerBody) Read(p []byte) (int, error) {
	n, err := b.transfer.receive(b.body, p)
	if err != nil && err != io.EOF && b.broken != nil {
		b.broken()
	}
	if err != nil {
		b.transfer.finish()
	}
	return n, err
}

// Close implements io.Closer.
func (b *answerBody) Close() error {
	defer b.transfer.End()
	return b.body.Close()
}
