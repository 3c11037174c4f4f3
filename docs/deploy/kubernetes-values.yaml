# The values from which the chart generates kubernetes.yaml.
image: distcache
openJoins: false
tls: {secret: distcache-certs}
redis: {enabled: false}
