package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// release is the chart's description of the installed release.
type release struct {
	// Master is the name of the master. It is empty if the release has no Redis pods.
	Master string
	// Nodes describes node IDs, and Redis describes the host names of instances.
	Nodes, Redis statefulSet
}

// statefulSet describes pods that are named Prefix, an ordinal, and Suffix.
type statefulSet struct {
	Prefix, Suffix string
	Replicas       int
}

func readRelease(path string) (release, error) {
	var r release
	content, err := os.ReadFile(path)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(content, &r); err != nil {
		return r, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// ordinal returns the ordinal of the named pod, or -1 if the pod is not part of the StatefulSet.
func (s statefulSet) ordinal(name string) int {
	n, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(name, s.Prefix), s.Suffix))
	if err != nil || n < 0 || name != s.Prefix+strconv.Itoa(n)+s.Suffix {
		return -1
	}
	return n
}

// isSurplus reports whether the named pod is part of the StatefulSet, but beyond its replica count.
func (s statefulSet) isSurplus(name string) bool {
	return s.Replicas > 0 && s.ordinal(name) >= s.Replicas
}
