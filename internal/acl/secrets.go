package acl

// WithoutSecrets holds ACL rules, separated by spaces. At the end of a user's line, they leave the
// user its SENTINEL commands, but no way to get the secrets that the cluster stores. The user can
// neither back up nor restore the cluster, change users, nor read their password hashes.
const WithoutSecrets = "-shutdown -acl|setuser -acl|deluser -acl|load -acl|list -acl|getuser"
