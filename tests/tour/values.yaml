# The chart values that the steps of the tour need.
coordinator:
  replicas: 3
webhook:
  enabled: true
interceptor:
  enabled: true
capacity:
  # prepare_tour creates it.
  namespace: neap-capacity
  # Every node of a bed has this image.
  image: localhost/pause:1
  deletionCost: true
