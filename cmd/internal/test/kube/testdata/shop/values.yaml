logins:
  image: distcache
  settings: {heartbeat: 2s}
  backup: {enabled: true}
cache:
  enabled: false
  image: distcache
  settings: {heartbeat: 2s}
