package checksum

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// These limit the page sizes that are tried if the first meta page is damaged.
const (
	minPageSize = 4 << 10
	maxPageSize = 64 << 10
)

// SalvageLog returns the intact entries of a raft-boltdb file whose structure is damaged, sorted by index.
// The result can have gaps. committed is an index up to which the log is known to be committed.
//
// Free pages still contain entries that Raft has truncated, with valid checksums. SalvageLog therefore
// reads only pages that a meta page leads to.
func SalvageLog(path string, committed uint64) ([]*raft.Log, error) {
	content, err := readAroundBadSectors(path)
	if err != nil {
		return nil, err
	}
	return salvage(content, committed), nil
}

// readAroundBadSectors returns the content of a file, with zeros for the blocks that the disk cannot read.
func readAroundBadSectors(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	content := make([]byte, size)
	for at := int64(0); at < size; at += minPageSize {
		_, err := f.ReadAt(content[at:min(size, at+minPageSize)], at)
		if err != nil && (errors.Is(err, io.EOF) || isEnvironmental(err)) {
			return nil, err
		}
	}
	return content, nil
}

// salvage is [SalvageLog] for the content of a file.
func salvage(content []byte, committed uint64) []*raft.Log {
	versions := intactVersions(content)
	found := map[uint64]*raft.Log{}
	for i, v := range versions {
		// The transaction after an older version may have truncated the log, but never a committed entry.
		// If a meta page is damaged, it may have been the newer one.
		isLatest := i == metaPages-1
		for _, l := range v.entries() {
			if isLatest || l.Index <= committed {
				found[l.Index] = l
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b *raft.Log) int { return cmp.Compare(a.Index, b.Index) })
}

// fileVersion is a bbolt file as one of its last two transactions has left it.
type fileVersion struct {
	content                     []byte
	pageSize, root, transaction uint64
	// visited keeps a damaged branch page from causing a cycle.
	visited map[uint64]bool
}

// intactVersions returns a version for each intact meta page, the oldest first.
func intactVersions(content []byte) []fileVersion {
	var out []fileVersion
	for at := uint64(0); at <= maxPageSize && len(out) < metaPages; at = max(minPageSize, 2*at) {
		meta := section(content, at+pageHeaderSize, metaSize+8)
		sum := fnv.New64a()
		sum.Write(section(meta, 0, metaSize))
		if meta == nil || sum.Sum64() != order.Uint64(meta[metaSize:]) {
			continue
		}
		if pageSize := uint64(order.Uint32(meta[8:])); pageSize > 0 && (at == 0 || at == pageSize) {
			out = append(out, fileVersion{
				content: content, pageSize: pageSize, root: order.Uint64(meta[16:]),
				transaction: order.Uint64(meta[48:]), visited: map[uint64]bool{},
			})
		}
	}
	slices.SortFunc(out, func(a, b fileVersion) int { return cmp.Compare(a.transaction, b.transaction) })
	return out
}

// entries returns the entries of this version that are reachable and intact.
func (v fileVersion) entries() []*raft.Log {
	var out []*raft.Log
	for _, bucket := range v.leaves(v.page(v.root), nil) {
		if string(bucket.key) != logBucket || len(bucket.value) < bucketHeaderSize {
			continue
		}
		page := bucket.value[bucketHeaderSize:] // A small bucket is stored inline.
		if len(page) == 0 {
			page = v.page(order.Uint64(bucket.value))
		}
		for _, e := range v.leaves(page, nil) {
			l := &raft.Log{}
			if codec.NewDecoderBytes(e.value, &codec.MsgpackHandle{}).Decode(l) == nil && isIntact(l) &&
				isKeyOf(e.key, l) {
				out = append(out, l)
			}
		}
	}
	return out
}

// isKeyOf reports whether raft-boltdb stores l under key.
func isKeyOf(key []byte, l *raft.Log) bool {
	return bytes.Equal(key, binary.BigEndian.AppendUint64(nil, l.Index))
}

// page returns the content from the start of a page, or nil if the page is missing, has another ID, or was
// returned before.
func (v fileVersion) page(id uint64) []byte {
	if id < metaPages || id >= uint64(len(v.content))/v.pageSize || v.visited[id] {
		return nil
	}
	v.visited[id] = true
	if page := v.content[id*v.pageSize:]; order.Uint64(page) == id {
		return page
	}
	return nil
}

// leaves returns the readable elements of the leaf pages in the tree that begins at page. firstKey is the key
// under which the parent lists the page, or nil for a root.
func (v fileVersion) leaves(page, firstKey []byte) []element {
	if len(page) < pageHeaderSize {
		return nil
	}
	kind, count := order.Uint16(page[8:]), uint64(order.Uint16(page[10:]))
	var out []element
	for i := range count {
		offset := pageHeaderSize + i*elementSize
		d := section(page, offset, elementSize)
		if d == nil {
			break
		}
		if kind == leafPage {
			d = d[4:] // The flags come before the position.
		}
		e, ok := readElement(page, kind, offset, offset+uint64(order.Uint32(d)))
		switch {
		case i == 0 && firstKey != nil && !bytes.Equal(e.key, firstKey):
			return nil // A damaged page ID may have led to a free page.
		case ok && kind == branchPage:
			out = append(out, v.leaves(v.page(e.child), e.key)...)
		case ok:
			out = append(out, e)
		}
	}
	return out
}
