# A pod that never becomes ready, behind two headless Services. Coordinators find each other through one like "peers".
apiVersion: v1
kind: Service
metadata: {name: peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: peer}
  ports: [{port: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: ready-peers}
spec:
  clusterIP: None
  selector: {app: peer}
  ports: [{port: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: peer, labels: {app: peer}}
spec:
  hostname: peer
  subdomain: peers
  terminationGracePeriodSeconds: 1
  readinessGates: [{conditionType: bed.neap.dev/never}]
  containers: [{name: peer, image: "localhost/pause:1"}]
