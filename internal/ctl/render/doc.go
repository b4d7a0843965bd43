// Package render writes for people what the API answers: aligned tables, and the words for enums, sizes, times, failovers and events.
package render
