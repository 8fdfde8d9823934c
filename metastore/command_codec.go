package metastore

import (
	"errors"
	"fmt"

	"goosefs/metastore/metapb"

	"google.golang.org/protobuf/proto"
)

// commandVersion rises when a command's meaning changes or it gets a field that
// an older program must not overlook.
const commandVersion = 1

func encode(c command) []byte { return marshal(messageOf(c)) }

func messageOf(c command) *metapb.Command {
	h := c.head()
	m := &metapb.Command{
		Version: commandVersion, TimeMs: h.Time, User: h.User, Group: h.Group, Client: h.Client, Wait: h.Wait, Abilities: uint32(h.Store),
		PassedLink: h.PassedLink, Queue: h.Queue,
	}
	if h.OpID != (OpID{}) {
		m.OpId = h.OpID[:]
	}
	c.fill(m)
	return m
}

// decode is the inverse of encode. It refuses what it does not know to the last
// field, as a member that ignored something would differ from the others.
func decode(b []byte) (command, error) {
	var m metapb.Command
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	return decodeMessage(&m)
}

func decodeMessage(m *metapb.Command) (command, error) {
	if r, ok := m.Body.(*metapb.Command_RaiseFormat); ok && r.RaiseFormat.Format > Format {
		return nil, &NewerError{What: "The journal", Format: int(r.RaiseFormat.Format), Program: r.RaiseFormat.Program}
	}
	if m.Version != commandVersion {
		return nil, fmt.Errorf("version %d, this program knows %d", m.Version, commandVersion)
	}
	h := Header{Time: m.TimeMs, User: m.User, Group: m.Group, Client: m.Client, Wait: m.Wait, Store: Abilities(m.Abilities), PassedLink: m.PassedLink, Queue: m.Queue}
	if copy(h.OpID[:], m.OpId); len(m.OpId) != 0 && len(m.OpId) != len(h.OpID) {
		return nil, fmt.Errorf("operation id of %d bytes", len(m.OpId))
	}
	body := bodyOf(m)
	if body == nil {
		return nil, errors.New("no body that this program knows")
	}
	if err := checkKnown(m, body); err != nil {
		return nil, err
	}
	if list, is := body.(*metapb.ApplyList); is {
		return applyListOf(h, list)
	}
	return commandOf(h, body), nil
}

func checkKnown(parts ...proto.Message) error {
	for _, part := range parts {
		if unknown := part.ProtoReflect().GetUnknown(); len(unknown) > 0 {
			return fmt.Errorf("%d bytes of unknown fields", len(unknown))
		}
	}
	return nil
}

func bodyOf(m *metapb.Command) proto.Message {
	switch b := m.Body.(type) {
	case *metapb.Command_CreateFile:
		return b.CreateFile
	case *metapb.Command_CompleteFile:
		return b.CompleteFile
	case *metapb.Command_CreateDirectory:
		return b.CreateDirectory
	case *metapb.Command_Delete:
		return b.Delete
	case *metapb.Command_Rename:
		return b.Rename
	case *metapb.Command_SetAttribute:
		return b.SetAttribute
	case *metapb.Command_AddMount:
		return b.AddMount
	case *metapb.Command_RemoveMount:
		return b.RemoveMount
	case *metapb.Command_UpdateMount:
		return b.UpdateMount
	case *metapb.Command_LoadEntries:
		return b.LoadEntries
	case *metapb.Command_Reap:
		return b.Reap
	case *metapb.Command_SetNamespace:
		return b.SetNamespace
	case *metapb.Command_CreateSymlink:
		return b.CreateSymlink
	case *metapb.Command_SetAcl:
		return b.SetAcl
	case *metapb.Command_FinishIntent:
		return b.FinishIntent
	case *metapb.Command_StartJob:
		return b.StartJob
	case *metapb.Command_AdvanceJob:
		return b.AdvanceJob
	case *metapb.Command_EndJob:
		return b.EndJob
	case *metapb.Command_RaiseFormat:
		return b.RaiseFormat
	case *metapb.Command_ReserveIds:
		return b.ReserveIds
	case *metapb.Command_PublishFile:
		return b.PublishFile
	case *metapb.Command_OpenLog:
		return b.OpenLog
	case *metapb.Command_PersistLinks:
		return b.PersistLinks
	case *metapb.Command_CopyStored:
		return b.CopyStored
	case *metapb.Command_RetireId:
		return b.RetireId
	case *metapb.Command_ApplyList:
		return b.ApplyList
	case *metapb.Command_RevokeGrants:
		return b.RevokeGrants
	case *metapb.Command_SetWithholding:
		return b.SetWithholding
	case *metapb.Command_Advance:
		return b.Advance
	case *metapb.Command_BeginUpload:
		return b.BeginUpload
	case *metapb.Command_PatchFile:
		return b.PatchFile
	case *metapb.Command_Link:
		return b.Link
	case *metapb.Command_ShareFiles:
		return b.ShareFiles
	case *metapb.Command_Forget:
		return b.Forget
	case *metapb.Command_Release:
		return b.Release
	case *metapb.Command_SetLockLeases:
		return b.SetLockLeases
	case *metapb.Command_SetSessions:
		return b.SetSessions
	case *metapb.Command_ReplaceSecrets:
		return b.ReplaceSecrets
	case *metapb.Command_PutObject:
		return b.PutObject
	case *metapb.Command_StartMultipart:
		return b.StartMultipart
	case *metapb.Command_BeginPart:
		return b.BeginPart
	case *metapb.Command_AddPart:
		return b.AddPart
	case *metapb.Command_AbortMultipart:
		return b.AbortMultipart
	case *metapb.Command_AddAccessKey:
		return b.AddAccessKey
	case *metapb.Command_RemoveAccessKey:
		return b.RemoveAccessKey
	}
	return nil
}

func commandOf(h Header, body proto.Message) command {
	switch b := body.(type) {
	case *metapb.CreateFile:
		return createFileOf(h, b)
	case *metapb.CompleteFile:
		return completeFileOf(h, b)
	case *metapb.CreateDirectory:
		return createDirectoryOf(h, b)
	case *metapb.Delete:
		return deleteOf(h, b)
	case *metapb.Rename:
		return renameOf(h, b)
	case *metapb.SetAttribute:
		return setAttributeOf(h, b)
	case *metapb.AddMount:
		return addMountOf(h, b)
	case *metapb.RemoveMount:
		return removeMountOf(h, b)
	case *metapb.UpdateMount:
		return updateMountOf(h, b)
	case *metapb.LoadEntries:
		return loadEntriesOf(h, b)
	case *metapb.Reap:
		return Reap{Header: h}
	case *metapb.SetNamespace:
		return setNamespaceOf(h, b)
	case *metapb.CreateSymlink:
		return createSymlinkOf(h, b)
	case *metapb.SetACL:
		return setACLOf(h, b)
	case *metapb.FinishIntent:
		return finishIntentOf(h, b)
	case *metapb.StartJob:
		return startJobOf(h, b)
	case *metapb.AdvanceJob:
		return advanceJobOf(h, b)
	case *metapb.EndJob:
		return endJobOf(h, b)
	case *metapb.RaiseFormat:
		return RaiseFormat{Header: h, Format: int(b.Format), Program: b.Program}
	case *metapb.ReserveIDs:
		return ReserveIDs{Header: h}
	case *metapb.PublishFile:
		return publishFileOf(h, b)
	case *metapb.OpenLog:
		return OpenLog{Header: h, Files: b.Files, Last: b.Last, Restored: b.Restored}
	case *metapb.CopyStored:
		return copyStoredOf(h, b)
	case *metapb.RetireID:
		return RetireID{Header: h, ID: b.Id}
	case *metapb.RevokeGrants:
		return RevokeGrants{Header: h, Holder: b.Holder, Tree: b.Tree}
	case *metapb.SetWithholding:
		return SetWithholding{Header: h, File: b.File, To: Withholding(b.Withholding)}
	case *metapb.PersistLinks:
		return PersistLinks{Header: h, Links: b.Links}
	case *metapb.Advance:
		return advanceOf(h, b)
	case *metapb.BeginUpload:
		return beginUploadOf(h, b)
	case *metapb.PatchFile:
		return patchFileOf(h, b)
	case *metapb.Link:
		return linkOf(h, b)
	case *metapb.ShareFiles:
		return shareFilesOf(h, b)
	case *metapb.Forget:
		return Forget{Header: h, Dir: b.Dir, IDs: b.Ids}
	case *metapb.Release:
		return Release{Header: h, Files: b.Files}
	case *metapb.SetLockLeases:
		return SetLockLeases{Header: h, IDs: b.Ids}
	case *metapb.SetSessions:
		return SetSessions{Header: h, IDs: b.Ids}
	case *metapb.ReplaceSecrets:
		return replaceSecretsOf(h, b)
	case *metapb.PutObject:
		return putObjectOf(h, b)
	case *metapb.StartMultipart:
		return StartMultipart{Header: h, Path: b.Path, Description: b.Description}
	case *metapb.BeginPart:
		return BeginPart{Header: h, Path: b.Path, Multipart: b.Multipart, File: b.File, Token: b.Token, Upload: b.Upload}
	case *metapb.AddPart:
		return AddPart{Header: h, Path: b.Path, Upload: b.Upload, Part: uploadedPartOf(b.Part)}
	case *metapb.AbortMultipart:
		return AbortMultipart{Header: h, Path: b.Path, Upload: b.Upload, IfTouched: b.IfTouched}
	case *metapb.AddAccessKey:
		return AddAccessKey{Header: h, Key: accessKeyOf(b.Key)}
	case *metapb.RemoveAccessKey:
		return RemoveAccessKey{Header: h, ID: b.Id}
	}
	panic("metastore: a body without command: " + string(body.ProtoReflect().Descriptor().Name()))
}
