# Chart values for beds: the images of tests/bed/install, and small resource requests.
image:
  registry: localhost
  tag: test
coordinator:
  # Tests that need several replicas set them: --set coordinator.replicas=3.
  replicas: 1
  resources:
    requests: {cpu: 10m, memory: 32Mi}
agent:
  resources:
    requests: {cpu: 10m, memory: 32Mi}
interceptor:
  resources:
    requests: {cpu: 10m, memory: 32Mi}
# Most suites apply invalid objects, to test what the coordinator does with them. The suite "keda" has the webhook.
webhook:
  enabled: false
