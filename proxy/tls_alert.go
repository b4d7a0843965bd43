package proxy

import (
	"bytes"
	"crypto/tls"
)

// alertHeaders are the headers of a TLS record that carries an alert. The last byte of each is the
// length of the rest of the record. TLS 1.3 hides the type, but no reply of Redis is that short.
var alertHeaders = [][]byte{
	{23, 3, 3, 0, 19}, // TLS 1.3
	{21, 3, 3, 0, 26}, // TLS 1.2 with AES-GCM
	{21, 3, 3, 0, 18}, // TLS 1.2 with ChaCha20-Poly1305
}

// passesTLSThrough reports whether the link carries a TLS session between the client and the instance.
func (l *link) passesTLSThrough() bool {
	_, terminated := l.server.(*tls.Conn)
	return l.target.TLS && !terminated
}

// withoutAlert removes an alert record from the end of the bytes of a TLS session.
//
// The proxy cannot send close_notify in a session that it passes through, so Redis responds to a
// half-close with the alert decode_error. Clients raise that as an error, but reconnect after an EOF.
func withoutAlert(data []byte) []byte {
	for _, header := range alertHeaders {
		start := len(data) - len(header) - int(header[len(header)-1])
		if start >= 0 && bytes.HasPrefix(data[start:], header) {
			return data[:start]
		}
	}
	return data
}
