apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  # There is no "replicas", because each apply would reset what Neap has set.
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      containers:
        - name: worker
          # Prints each message, in place of your program.
          image: apache/kafka:3.9.0
          command: [/opt/kafka/bin/kafka-console-consumer.sh]
          args: [--bootstrap-server, "kafka.shop:9092", --topic, orders, --group, mail, --from-beginning]
          resources:
            requests: {cpu: 100m, memory: 256Mi}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker
spec:
  scaleTargetRef:
    name: worker
  maxReplicaCount: 12
  cooldownPeriod: 60
  triggers:
    - type: kafka
      metadata:
        bootstrapServers: kafka.shop:9092
        topic: orders
        consumerGroup: mail
        lagThreshold: "50"
        offsetResetPolicy: earliest   # matches the consumer's --from-beginning
