package main

import (
	"fmt"
	"slices"
	"time"
)

// fixedStories are stories that have shown a fault. They are spelled out, because the meaning of a seed can change.
var fixedStories = []story{
	{
		// This was seed 828337730. A returns as a replica, and its disk is rolled back just before a power failure.
		// Its AOF must not overwrite the master's RDB file. Nothing shows which of the two is newer, so A is kept.
		name: "old-aof-outranks-master", needsQuarantine: true,
		release:   redis70,
		instances: []instanceSetup{{redis70, aof, 100}, {redis70, rdb, 100}},
		workload:  fixedKeys, dataFirst: true, safeRestarts: true, replicaOfInFile: true, configRewrite: true,
		downAfter: 30 * time.Second, failoverTimeout: time.Minute, backlogTTL: time.Hour,
		events: []event{
			{fault: diskRollback, target: 0, length: 35 * time.Second, pause: 8 * time.Second, order: []int{0, 1}},
			{fault: diskRollback, target: 1, length: 8 * time.Second, pause: 2 * time.Second},
			{fault: powerFailure, length: 8 * time.Second, pause: 8 * time.Second, order: []int{0, 1}},
		},
	},
}

// fixedStory returns the fixed story with the given name.
func fixedStory(name string) (story, error) {
	var names []string
	for _, s := range fixedStories {
		names = append(names, s.name)
	}
	i := slices.Index(names, name)
	if i < 0 {
		return story{}, fmt.Errorf("the fixed stories are %q", names)
	}
	return fixedStories[i], nil
}
