# An HTTP server without replicas. A request waits in the interceptor while Neap starts one: curl localhost:8088
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
spec:
  replicas: 0
  selector:
    matchLabels: {app: hello}
  template:
    metadata:
      labels: {app: hello}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: server
          command: [neap, demo, web, --port, $(PORT)]
          ports:
            - containerPort: 8080
---
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  selector: {app: hello}
  ports:
    - port: 8088
      targetPort: 8080
---
apiVersion: http.keda.sh/v1alpha1
kind: HTTPScaledObject
metadata:
  name: hello
spec:
  hosts: [localhost, 127.0.0.1]
  scaleTargetRef: {name: hello, service: hello, port: 8088}
  replicas: {min: 0, max: 3}
  scalingMetric:
    concurrency: {targetValue: 2}   # requests in flight per replica
  scaledownPeriod: 5                # seconds after the last request
