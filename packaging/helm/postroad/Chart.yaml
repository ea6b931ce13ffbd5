apiVersion: v2
name: postroad
description: A message broker that connects sites
type: application
version: 0.8.0
appVersion: "0.8.0"
