apiVersion: v2
name: shop
version: 1.0.0
dependencies:
  - {name: distcache, version: ">=0.0.0-0", alias: logins}
  - {name: distcache, version: ">=0.0.0-0", alias: cache, condition: cache.enabled}
