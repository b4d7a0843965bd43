package checksum

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// These are the buckets of raft-boltdb.
const (
	logBucket    = "logs"
	stableBucket = "conf"
)

// These describe version 2 of bbolt's file format, which has the machine's byte order.
const (
	pageHeaderSize   = 16 // ID (8), type (2), number of elements (2), number of overflow pages (4)
	elementSize      = 16 // See readElement.
	bucketHeaderSize = 16 // root page (8), sequence (8)
	metaSize         = 56 // without the checksum that follows it
	metaPages        = 2

	branchPage    = 1
	leafPage      = 2
	bucketElement = 1
)

var order = binary.NativeEndian

// CheckBoltFile returns a [DamageError] if the structure of a raft-boltdb file is damaged. No process
// may write to the file during the call.
//
// It reads the file itself, because bbolt trusts the structure. Depending on the damage, bbolt silently
// omits data, reads unmapped memory, or panics in a goroutine of its own.
func CheckBoltFile(path string) error {
	content, err := os.ReadFile(path)
	if err == nil {
		err = checkBolt(content)
	}
	if err != nil && !isEnvironmental(err) {
		return Damaged(path, "%v", err)
	}
	return err
}

// isEnvironmental reports whether an error from reading a file is no evidence of damage, such as a
// missing permission or a lack of file descriptors.
func isEnvironmental(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && errno != syscall.EIO && !errors.Is(err, fs.ErrNotExist)
}

// boltFile is the content of a bbolt file that is being checked.
type boltFile struct {
	content  []byte
	pageSize uint64
	// used has an element for each allocated page, which is set once the page has been found in a tree.
	used []bool
}

// checkBolt checks both meta pages, and all pages that the newer one refers to. If one meta page is
// damaged, bbolt would use the other, which may undo an acknowledged entry or a vote. A power failure
// does not damage a meta page, because its content fits into one sector.
func checkBolt(content []byte) error {
	f := &boltFile{content: content}
	root, err := f.readMetaPages()
	if err != nil {
		return err
	}
	return f.checkTree(root, &keyChecker{isValid: isBucketName, holdsBuckets: true})
}

// hasMetaPages reports whether both meta pages of a bbolt file are intact.
func hasMetaPages(path string) bool {
	content, err := os.ReadFile(path)
	if err == nil {
		_, err = (&boltFile{content: content}).readMetaPages()
	}
	return err == nil
}

// readMetaPages sets the other fields of f from its content, and returns the root page.
func (f *boltFile) readMetaPages() (root uint64, err error) {
	var allocated, transaction uint64
	for id := range uint64(metaPages) {
		meta := section(f.content, id*f.pageSize+pageHeaderSize, metaSize+8)
		sum := fnv.New64a()
		sum.Write(section(meta, 0, metaSize))
		if meta == nil || sum.Sum64() != order.Uint64(meta[metaSize:]) {
			return 0, fmt.Errorf("meta page %d does not match its checksum", id)
		}
		f.pageSize = uint64(order.Uint32(meta[8:]))
		if t := order.Uint64(meta[48:]); t >= transaction {
			root, allocated, transaction = order.Uint64(meta[16:]), order.Uint64(meta[40:]), t
		}
	}
	f.used = make([]bool, min(allocated, uint64(len(f.content))/f.pageSize))
	return root, nil
}

// section returns size bytes of b from an offset, or nil if b is too short.
func section(b []byte, offset, size uint64) []byte {
	if offset+size > uint64(len(b)) {
		return nil
	}
	return b[offset : offset+size]
}

// checkTree checks a page, with its overflow pages and its children.
func (f *boltFile) checkTree(id uint64, keys *keyChecker) error {
	if id < metaPages || id >= uint64(len(f.used)) {
		return fmt.Errorf("page %d is missing", id)
	}
	page := f.content[id*f.pageSize:]
	end := id + 1 + uint64(order.Uint32(page[12:]))
	if order.Uint64(page) != id || end > uint64(len(f.used)) || slices.Contains(f.used[id:end], true) {
		return fmt.Errorf("page %d has an invalid header", id)
	}
	for i := id; i < end; i++ {
		f.used[i] = true
	}
	return f.checkElements(id, page[:(end-id)*f.pageSize], keys)
}

// element is a key with its value in a leaf page, or with the page that it leads to in a branch page.
type element struct {
	key, value []byte
	isBucket   bool
	child      uint64
}

// readElement returns the element that is described at an offset of a page, and whose key begins at
// dataAt. ok is false if the description does not fit.
func readElement(page []byte, kind uint16, offset, dataAt uint64) (e element, ok bool) {
	d := section(page, offset, elementSize)
	if d == nil {
		return e, false
	}
	field := func(i int) uint64 { return uint64(order.Uint32(d[4*i:])) }
	if kind == branchPage { // position, key size, child page
		e.key, e.child = section(page, dataAt, field(1)), order.Uint64(d[8:])
		return e, offset+field(0) == dataAt && e.key != nil
	}
	// flags, position, key size, value size
	e.key, e.value = section(page, dataAt, field(2)), section(page, dataAt+field(2), field(3))
	e.isBucket = field(0)&bucketElement != 0
	return e, kind == leafPage && offset+field(1) == dataAt && e.value != nil
}

// checkElements checks the elements of a page. bbolt writes their data without gaps, directly after
// their descriptions, so a damaged count or size makes the next position wrong.
func (f *boltFile) checkElements(id uint64, page []byte, keys *keyChecker) error {
	kind, count := order.Uint16(page[8:]), uint64(order.Uint16(page[10:]))
	if count == 0 && (kind != leafPage || len(bytes.Trim(page[pageHeaderSize:], "\x00")) > 0) {
		return fmt.Errorf("page %d has data, but no elements", id)
	}
	dataAt := pageHeaderSize + count*elementSize
	for i := range count {
		e, ok := readElement(page, kind, pageHeaderSize+i*elementSize, dataAt)
		if !ok || !keys.accept(e, kind) {
			return fmt.Errorf("element %d of page %d is invalid", i, id)
		}
		dataAt += uint64(len(e.key) + len(e.value))
		var err error
		switch {
		case kind == branchPage:
			err = f.checkTree(e.child, keys)
		case e.isBucket:
			err = f.checkBucket(id, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkBucket checks a bucket that is listed in the page with the given ID. A small bucket is stored
// in that page too.
func (f *boltFile) checkBucket(id uint64, bucket element) error {
	keys := &keyChecker{isValid: isStableKey}
	if string(bucket.key) == logBucket {
		keys.isValid = func(key []byte) bool { return len(key) == numberSize }
	}
	switch b := bucket.value; {
	case len(b) == bucketHeaderSize:
		return f.checkTree(order.Uint64(b), keys)
	case len(b) >= bucketHeaderSize+pageHeaderSize && order.Uint64(b) == 0:
		return f.checkElements(id, b[bucketHeaderSize:], keys)
	}
	return fmt.Errorf("the bucket %s is invalid", bucket.key)
}

// keyChecker checks the keys of one bucket, in the order of a depth-first walk. It accepts only the
// names that Raft writes, because data under a damaged name would seem never to have been written.
type keyChecker struct {
	isValid      func(key []byte) bool
	holdsBuckets bool

	previous []byte
	// mayRepeat is set after the key of a branch, which is normally the first key of its child too.
	mayRepeat bool
}

// accept reports whether an element of a page of the given kind is valid and in order.
func (c *keyChecker) accept(e element, kind uint16) bool {
	position := bytes.Compare(e.key, c.previous)
	inOrder := position > 0 || position == 0 && c.mayRepeat
	c.previous, c.mayRepeat = e.key, kind == branchPage
	return inOrder && c.isValid(e.key) && (kind == branchPage || e.isBucket == c.holdsBuckets)
}

func isBucketName(key []byte) bool { return string(key) == logBucket || string(key) == stableBucket }

func isStableKey(key []byte) bool {
	return slices.Contains([]string{TermKey, VoteTermKey, CandidateKey}, string(key))
}
