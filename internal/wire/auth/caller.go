package auth

import "context"

// Caller is who makes a call that has not reached the gate yet. It grants nothing, and is zero for a call that the gate will refuse.
func (g *Gate) Caller(ctx context.Context, method string) Identity {
	ctx, err := g.admit(ctx, method)
	if err != nil {
		return Identity{}
	}
	id, _ := Of(ctx)
	return id
}
