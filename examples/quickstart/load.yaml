# Generates load: a burst of requests and files every 90 s. This Deployment is not scaled.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: load
spec:
  replicas: 1
  selector:
    matchLabels: {app: load}
  template:
    metadata:
      labels: {app: load}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: clients
          command: [neap, demo, load, --spool, /tmp/neap-quickstart/spool]
        - name: visitors
          command: [neap, demo, load, --spool, /tmp/neap-quickstart/spool, --files=0, --clients=6, --port, $(HELLO_SERVICE_PORT)]
