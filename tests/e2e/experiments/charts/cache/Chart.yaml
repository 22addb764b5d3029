apiVersion: v2
name: cache
description: A primary of Redis and one replica, whose password is a mounted file.
version: 1.0.0
