// Package docs tests the text that users read: that its links work, and that it uses standard
// English.
package docs
