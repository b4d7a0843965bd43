// Package provision implements "sentinelctl init". It writes the files of a cluster into one directory per host, and
// installs such a directory on its host. It opens no network connection.
//
// The directories are the only state. A host that is added later gets a copy of an existing host's files, so it has the
// same secrets and keeps the operator's edits. The layout extends that of "sentinelctl tls init", so that
// "tls init --renew" works on the same directory.
package provision
