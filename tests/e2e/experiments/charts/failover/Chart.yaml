apiVersion: v2
name: failover
description: Three pods of Redis, and an arbiter that names their primary. Its values turn on mistakes that users have reported.
version: 1.0.0
