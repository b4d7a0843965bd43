package raftfsm

import (
	"iter"
	"slices"
	"sort"
)

// chunkSize is the number of items in a full chunk. An append copies at most one chunk and the list
// of chunks.
const chunkSize = 64

// chunks is an immutable ordered list whose storage is shared between states. Items are appended at
// the end and removed from the front.
type chunks[T any] struct {
	list [][]T // No chunk is empty, and items are appended only to the last one.
	size int
}

// with returns a new list with items appended, and does not modify c. The two lists share their
// full chunks.
func (c chunks[T]) with(items ...T) chunks[T] {
	if len(items) == 0 {
		return c
	}
	list := append(make([][]T, 0, len(c.list)+1+len(items)/chunkSize), c.list...)
	var last []T
	if n := len(list); n > 0 && len(list[n-1]) < chunkSize {
		last = append(make([]T, 0, chunkSize), list[n-1]...)
		list = list[:n-1]
	}
	for _, item := range items {
		if len(last) == chunkSize {
			list, last = append(list, last), make([]T, 0, chunkSize)
		}
		last = append(last, item)
	}
	return chunks[T]{append(list, last), c.size + len(items)}
}

// withoutOldest returns the list without its first n items. n must not exceed the size.
func (c chunks[T]) withoutOldest(n int) chunks[T] {
	list, size := c.list, c.size-n
	for n > 0 && n >= len(list[0]) {
		list, n = list[1:], n-len(list[0])
	}
	if n > 0 {
		list = slices.Concat([][]T{list[0][n:]}, list[1:])
	}
	return chunks[T]{list, size}
}

// at returns the item at position i, where 0 is the oldest. It panics if i is out of range.
func (c chunks[T]) at(i int) T {
	for _, chunk := range c.list {
		if i < len(chunk) {
			return chunk[i]
		}
		i -= len(chunk)
	}
	panic("raftfsm: no such item")
}

// from iterates over the items, starting at the first one for which late returns true. It uses
// binary search, so late must also be true for all later items.
func (c chunks[T]) from(late func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		at := sort.Search(len(c.list), func(i int) bool { return late(c.list[i][len(c.list[i])-1]) })
		for i, chunk := range c.list[at:] {
			if i == 0 {
				chunk = chunk[sort.Search(len(chunk), func(i int) bool { return late(chunk[i]) }):]
			}
			for _, item := range chunk {
				if !yield(item) {
					return
				}
			}
		}
	}
}
