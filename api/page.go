package api

import (
	"encoding/base64"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
)

const (
	defaultPageSize = 100
	maxPageSize     = 1000
	// maxPageBytes keeps a response below the 4 MiB that gRPC clients accept by default.
	maxPageBytes = 3 << 20
)

// paginate returns one page of converted items, and the token of the next page or "" if this page
// is the last. The page starts after the item that token identifies, and ends at size items or
// maxPageBytes. key returns the position of an item, after reports whether an item comes after a
// position, and kind names the list.
func paginate[In any, Out proto.Message](items iter.Seq[In], size int32, token string, kind string,
	after func(item In, key string) bool, key func(In) string, convert func(In) Out,
) (out []Out, next string, err error) {
	if size < 0 || size > maxPageSize {
		return nil, "", apierror.Invalid("page_size: %d is not allowed; expected 1 to %d, or 0 for the default of %d",
			size, maxPageSize, defaultPageSize)
	}
	if size == 0 {
		size = defaultPageSize
	}
	last, err := decodePageToken(kind, token)
	if err != nil {
		return nil, "", err
	}
	bytes := 0
	for item := range items {
		if token != "" && !after(item, last) {
			continue
		}
		msg := convert(item)
		bytes += proto.Size(msg)
		if len(out) > 0 && (len(out) == int(size) || bytes > maxPageBytes) {
			return out, encodePageToken(kind, next), nil
		}
		out = append(out, msg)
		next = key(item)
	}
	return out, "", nil
}

// encodePageToken returns an opaque page token. It includes kind, so that a token of one list is
// rejected by another.
func encodePageToken(kind, key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(kind + ":" + key))
}

// decodePageToken returns the position in a token of the given kind of list, or "" for an empty
// token.
func decodePageToken(kind, token string) (string, error) {
	if token == "" {
		return "", nil
	}
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(raw) <= len(kind) || string(raw[:len(kind)+1]) != kind+":" {
		return "", apierror.Invalid("page_token: the token was not issued for this list; start again without a token")
	}
	return string(raw[len(kind)+1:]), nil
}
