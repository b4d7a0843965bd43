package raftfsm

// Host returns the canonical spelling of the instance's host. It is the committed IP address, if the
// host has a name and that name has been resolved.
func (in Instance) Host() string { return canonicalHost(in.resolvedAddr().Host) }

// SharesHostWith reports whether the node announces the name or the IP address of the instance's host.
func (n *Node) SharesHostWith(in Instance) bool {
	name, ip := canonicalHost(in.Addr.Host), in.Host()
	isOwn := func(a Addr) bool { return canonicalHost(a.Host) == name || canonicalHost(a.Host) == ip }
	return isOwn(n.Raft) || isOwn(n.RESP)
}
