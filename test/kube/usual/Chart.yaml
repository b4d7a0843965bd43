apiVersion: v2
name: usual
description: Redis with a Redis Sentinel in each pod, in the usual pattern, to compare with. Not for use.
version: 1.0.0
