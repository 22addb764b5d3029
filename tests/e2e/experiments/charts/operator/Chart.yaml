apiVersion: v2
name: operator
description: An operator that runs Redis in bare pods, and fails over by their labels.
version: 0.1.0
