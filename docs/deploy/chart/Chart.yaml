apiVersion: v2
name: distcache
description: A durable, highly available session store that speaks the Redis protocol
type: application
version: 0.20.0
appVersion: 0.20.0
kubeVersion: ">=1.27.0-0"
