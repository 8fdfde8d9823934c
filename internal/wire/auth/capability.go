package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

// GrantLife is how long a master's consent holds on a worker, be it a capability or an answer.
const GrantLife = 5 * time.Minute

// Key signs capabilities. A capability is a master's word that a user may read one version of a file for a while. The client
// shows it to workers, which then need not ask.
type Key struct {
	ID     int64
	Secret [sha256.Size]byte
}

// NewKey makes a random key.
func NewKey() (k Key) {
	var id [8]byte
	rand.Read(id[:])
	rand.Read(k.Secret[:])
	k.ID = int64(binary.BigEndian.Uint64(id[:]))
	return k
}

// Grant makes a capability.
func (k Key) Grant(user string, file int64, now time.Time) *pb.Capability {
	content, _ := proto.Marshal(&pb.Content{ // all required fields are set
		FileId: &file, User: &user, AccessMode: new(int32(pb.Bits_READ)), ExpirationTimeMs: new(now.Add(GrantLife).UnixMilli()),
	})
	return &pb.Capability{Content: content, Authenticator: k.sign(content), KeyId: &k.ID}
}

// Grants says whether c is signed with the key, and lets the user read the file now.
func (k Key) Grants(c *pb.Capability, user string, file int64, now time.Time) bool {
	var content pb.Content
	return c.GetKeyId() == k.ID && hmac.Equal(c.GetAuthenticator(), k.sign(c.GetContent())) && proto.Unmarshal(c.GetContent(), &content) == nil &&
		content.GetUser() == user && content.GetFileId() == file && now.UnixMilli() < content.GetExpirationTimeMs()
}

func (k Key) sign(content []byte) []byte {
	mac := hmac.New(sha256.New, k.Secret[:])
	mac.Write(content)
	return mac.Sum(nil)
}
