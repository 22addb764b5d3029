apiVersion: v2
name: greeter
description: The chart of the tests with Helm. It has one object of each kind that published charts commonly have.
version: 1.0.0
