package acl

// ApplicationRules are the permissions of an application, separated by spaces. They allow it to set up a connection,
// to look up masters, replicas and nodes, and to subscribe to events. They allow no change, and reveal no secret.
//
// The rules have no password, and do not enable the user. They replace any earlier command rules.
const ApplicationRules = "&* -@all +@connection -@dangerous +@pubsub -publish +info +role +acl|whoami " +
	"+sentinel|get-master-addr-by-name +sentinel|master +sentinel|masters +sentinel|replicas +sentinel|slaves " +
	"+sentinel|get-primary-addr-by-name +sentinel|primary +sentinel|primaries " +
	"+sentinel|sentinels +sentinel|myid +sentinel|ckquorum"
