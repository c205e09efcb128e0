# Selects the requests that the API server logs, and how much of each. The first matching rule applies.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
  # Writes of the scale subresource by any user, with request and response.
  - level: RequestResponse
    verbs: [create, update, patch]
    # The groups that tests scale. Kubernetes 1.34 has no wildcard for them.
    resources:
      - {group: "", resources: ["*/scale"]}
      - {group: apps, resources: ["*/scale"]}
      - {group: e2e.neap.dev, resources: ["*/scale"]}
      - {group: kube-test.dev, resources: ["*/scale"]}
      - {group: example.com, resources: ["*/scale"]}
  # Requests for Secrets and tokens, including reads, without their content.
  - level: Metadata
    resources:
      - {group: "", resources: [secrets, serviceaccounts/token]}
      - {group: authentication.k8s.io}
  # No other reads.
  - level: None
    verbs: [get, list, watch]
  - level: None
    resources: [{group: authorization.k8s.io}]
  # No writes by the components of the cluster.
  - level: None
    userGroups: [system:nodes, "system:serviceaccounts:kube-system"]
  - level: None
    users:
      - system:apiserver
      - system:kube-controller-manager
      - system:kube-scheduler
      - system:kube-proxy
      - coredns
      - kwok
  # All other writes, with the request.
  - level: Request
