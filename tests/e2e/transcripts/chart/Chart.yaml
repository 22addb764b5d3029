apiVersion: v2
name: redis
description: Takes the place of the published chart of README.md, with the names and the values that the documents use.
version: 0.34.18
