// Package soak repeatedly creates and removes everything that comes and goes during the life of a
// cluster. It checks that the nodes leak no resources and that the cluster still works afterwards.
package soak
