package metastore

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"sync"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The journal holds a command as a metapb.Command, whose body is the message with the name of the command's type. The fields of the two
// are matched by name, in any case, or by a tag such as `pb:"ObjectVersion"`. testdata/commands.txt pins the bytes.

// commandVersion rises when a command's meaning changes or it gets a field that
// an older program must not overlook.
const commandVersion = 1

// commandTypes returns a value of each command.
func commandTypes() []command {
	return []command{
		CreateFile{}, CompleteFile{}, CreateDirectory{}, CreateSymlink{}, Link{}, CopyStored{}, Rename{}, Delete{}, Reap{}, Release{},
		SetAttribute{}, SetACL{}, LoadEntries{}, Forget{}, ShareFiles{},
		ReserveIDs{}, RetireID{}, PublishFile{}, PatchFile{}, SetWithholding{},
		PutObject{}, StartMultipart{}, BeginPart{}, AddPart{}, AbortMultipart{},
		AddMount{}, UpdateMount{}, RemoveMount{}, SetNamespace{}, ReplaceSecrets{}, AddAccessKey{}, RemoveAccessKey{},
		StartJob{}, AdvanceJob{}, EndJob{},
		ApplyList{}, RevokeGrants{}, SetSessions{}, SetLockLeases{},
		Advance{}, BeginUpload{}, RaiseFormat{}, OpenLog{}, FinishIntent{}, PersistLinks{},
	}
}

// codec converts between commands and their messages. It is derived from the types, and is not modified afterwards.
type codec struct {
	commands      map[reflect.Type]*commandCodec // by the type of the command, and by that of its case in metapb.Command.Body
	body          int                            // index of that field
	special       map[[2]reflect.Type]copier     // by target and source, where the two differ in shape
	jobOut, jobIn copier
}

// commandCodec converts the body of one command.
type commandCodec struct {
	oneof   reflect.Type // the struct that holds the body in metapb.Command.Body
	out, in copier
	scratch sync.Pool // of pointers to zero commands, so that decoding allocates a command only once
}

// copier sets a zero value to what a value of another type holds. The two may share memory afterwards.
type copier func(to, from reflect.Value)

var theCodec = sync.OnceValue(newCodec)

func newCodec() *codec {
	c := &codec{commands: map[reflect.Type]*commandCodec{}, special: map[[2]reflect.Type]copier{}}
	c.copyBy(pairs, xattrOf)
	c.copyBy(optionPairs, optionsOf)
	c.copyBy(extent.Spans.Bounds, extent.SpansOf)
	c.copyBy(EarlyParts.record, earlyPartsOf)
	c.copyBy(
		func(n Inode) *metapb.SharedFile { return &metapb.SharedFile{Name: n.Name, Inode: inodeRecord(&n)} },
		func(f *metapb.SharedFile) Inode { return *inodeOf(0, f.Name, cmp.Or(f.Inode, &metapb.InodeRecord{})) })
	c.copyBy(
		func(listed interface{ Encode() []byte }) *metapb.Command { return c.messageOf(listed.(command)) },
		func(m *metapb.Command) interface{ Encode() []byte } { return c.commandOf(m) })

	job, record := reflect.TypeFor[Job](), reflect.TypeFor[metapb.JobRecord]()
	c.jobOut, c.jobIn = c.copier(record, job), c.copier(job, record)

	var m metapb.Command
	field, _ := reflect.TypeOf(&m).Elem().FieldByName("Body")
	c.body = field.Index[0]
	oneofs := map[protoreflect.Name]reflect.Type{}
	cases := m.ProtoReflect().Descriptor().Oneofs().ByName("body").Fields()
	for i := range cases.Len() {
		m.ProtoReflect().Mutable(cases.Get(i))
		oneofs[cases.Get(i).Message().Name()] = reflect.TypeOf(m.Body)
	}
	for _, zero := range commandTypes() {
		own := reflect.TypeOf(zero)
		oneof := oneofs[protoreflect.Name(own.Name())]
		body := oneof.Elem().Field(0).Type
		k := &commandCodec{oneof: oneof.Elem(), out: c.copier(body, own), in: c.copier(own, body)}
		k.scratch.New = func() any { return reflect.New(own).Interface() }
		c.commands[own], c.commands[oneof] = k, k
	}
	return c
}

// copyBy has two functions convert between their types.
func (c *codec) copyBy[A, B any](out func(A) B, in func(B) A) {
	a, b := reflect.TypeFor[A](), reflect.TypeFor[B]()
	c.special[[2]reflect.Type{b, a}], c.special[[2]reflect.Type{a, b}] = copierOf(out), copierOf(in)
}

func copierOf[From, To any](convert func(From) To) copier {
	return func(to, from reflect.Value) {
		value, _ := reflect.TypeAssert[From](from)
		*to.Addr().Interface().(*To) = convert(value)
	}
}

// copier returns the conversion between two types of the same shape.
func (c *codec) copier(to, from reflect.Type) copier {
	if special := c.special[[2]reflect.Type{to, from}]; special != nil {
		return special
	}
	switch {
	case to == from:
		return reflect.Value.Set
	case from.Kind() == reflect.Pointer:
		elem := c.copier(to, from.Elem())
		return func(to, from reflect.Value) {
			if !from.IsNil() {
				elem(to, from.Elem())
			}
		}
	case to.Kind() == reflect.Pointer:
		elem := c.copier(to.Elem(), from)
		return func(to, from reflect.Value) {
			to.Set(reflect.New(to.Type().Elem()))
			elem(to.Elem(), from)
		}
	case to.Kind() == reflect.Struct:
		return c.structCopier(to, from)
	case to.Kind() == reflect.Slice && from.Kind() == reflect.Slice:
		elem := c.copier(to.Elem(), from.Elem())
		return func(to, from reflect.Value) {
			to.Grow(from.Len())
			to.SetLen(from.Len())
			for i := range from.Len() {
				elem(to.Index(i), from.Index(i))
			}
		}
	case to.Kind() == reflect.String:
		return func(to, from reflect.Value) { to.SetString(string(from.Bytes())) }
	case from.Kind() == reflect.String:
		return func(to, from reflect.Value) { to.SetBytes([]byte(from.String())) }
	}
	return copyInteger
}

// copyInteger converts between integers. A number that is too large for an enumeration becomes one that no constant has.
func copyInteger(to, from reflect.Value) {
	var n uint64
	if from.CanInt() {
		n = uint64(from.Int())
	} else {
		n = from.Uint()
	}
	switch {
	case to.CanInt():
		to.SetInt(int64(n))
	case to.Kind() == reflect.Uint8:
		to.SetUint(min(n, math.MaxUint8))
	default:
		to.SetUint(n)
	}
}

// structCopier converts a struct to its message, or the other way round. It panics if the struct lacks a field of the message.
func (c *codec) structCopier(to, from reflect.Type) copier {
	own, message := to, from
	if reflect.PointerTo(to).Implements(reflect.TypeFor[proto.Message]()) {
		own, message = from, to
	}
	byName := map[string]reflect.StructField{}
	for _, f := range reflect.VisibleFields(own) {
		byName[strings.ToLower(cmp.Or(f.Tag.Get("pb"), f.Name))] = f
	}
	type field struct {
		to, from []int
		copy     copier
	}
	var fields []field
	for source := range message.Fields() {
		if !source.IsExported() {
			continue
		}
		target, found := byName[strings.ToLower(source.Name)]
		if !found {
			panic(fmt.Sprintf("metastore: %v has no field for %v.%s", own, message, source.Name))
		}
		if message == to {
			target, source = source, target
		}
		fields = append(fields, field{target.Index, source.Index, c.copier(target.Type, source.Type)})
	}
	return func(to, from reflect.Value) {
		for _, f := range fields {
			f.copy(to.FieldByIndex(f.to), from.FieldByIndex(f.from))
		}
	}
}

func encode(c command) []byte { return marshal(theCodec().messageOf(c)) }

func (c *codec) messageOf(cmd command) *metapb.Command {
	h := cmd.head()
	m := &metapb.Command{
		Version: commandVersion, TimeMs: h.Time, User: h.User, Group: h.Group, Client: h.Client, Wait: h.Wait, Abilities: uint32(h.Store),
		PassedLink: h.PassedLink, Queue: h.Queue,
	}
	if h.OpID != (OpID{}) {
		m.OpId = h.OpID[:]
	}
	k := c.commands[reflect.TypeOf(cmd)]
	oneof := reflect.New(k.oneof)
	k.out(oneof.Elem().Field(0), reflect.ValueOf(cmd))
	reflect.ValueOf(m).Elem().Field(c.body).Set(oneof)
	return m
}

// decode is the inverse of encode. It refuses what it does not know to the last
// field, as a member that ignored something would differ from the others.
func decode(b []byte) (command, error) {
	var m metapb.Command
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	if err := checkMessage(&m); err != nil {
		return nil, err
	}
	return theCodec().commandOf(&m), nil
}

// checkMessage returns why this program cannot apply a command.
func checkMessage(m *metapb.Command) error {
	switch r := m.GetRaiseFormat(); {
	case r.GetFormat() > Format:
		return &NewerError{What: "The journal", Format: int(r.Format), Program: r.Program}
	case m.Version != commandVersion:
		return fmt.Errorf("version %d, this program knows %d", m.Version, commandVersion)
	case len(m.OpId) != 0 && len(m.OpId) != len(OpID{}):
		return fmt.Errorf("operation id of %d bytes", len(m.OpId))
	case m.Body == nil:
		return errors.New("no body that this program knows")
	}
	if err := cmp.Or(checkKnown(m), checkKnown(bodyOf(m).Interface().(proto.Message))); err != nil {
		return err
	}
	for _, listed := range m.GetApplyList().GetChanges() {
		if listed.Command == nil {
			return errors.New("a listed change without a command")
		}
		if err := errors.Join(checkMessage(listed.Command), checkKnown(listed)); err != nil {
			return fmt.Errorf("listed change %d: %w", listed.Sequence, err)
		}
	}
	return nil
}

func checkKnown(m proto.Message) error {
	if unknown := m.ProtoReflect().GetUnknown(); len(unknown) > 0 {
		return fmt.Errorf("%d bytes of unknown fields", len(unknown))
	}
	return nil
}

func bodyOf(m *metapb.Command) reflect.Value { return reflect.ValueOf(m.Body).Elem().Field(0) }

// commandOf converts a message that [checkMessage] has accepted.
func (c *codec) commandOf(m *metapb.Command) command {
	k := c.commands[reflect.TypeOf(m.Body)]
	scratch := k.scratch.Get().(interface{ header() *Header })
	h, value := scratch.header(), reflect.ValueOf(scratch).Elem()
	*h = Header{Time: m.TimeMs, User: m.User, Group: m.Group, Client: m.Client, Wait: m.Wait, Store: Abilities(m.Abilities), PassedLink: m.PassedLink, Queue: m.Queue}
	copy(h.OpID[:], m.OpId)
	k.in(value, bodyOf(m))
	cmd := value.Interface().(command)
	value.SetZero()
	k.scratch.Put(scratch)
	return cmd
}
